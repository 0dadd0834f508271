//! The layout of a connector's config: `transforms` and `predicates` list aliases, and the keys of each alias begin with
//! `transforms.ALIAS.` or `predicates.ALIAS.`.

use klamm_connect::config::with_prefix;
use klamm_connect::{Config, ConfigError, Key, Plugin, Settings};

use crate::{PREDICATES, TRANSFORMS};

const TYPE: Key = Key::string("type", "The class.").required();
const VERSION: Key = Key::ignored("plugin.version");

/// `transforms` or `predicates`.
pub struct Section {
    list: Key,
    /// The keys that each alias has, whatever its class.
    common: Plugin,
    /// The class at a position of the catalogue.
    class: fn(usize) -> Option<&'static Plugin>,
}

pub static TRANSFORM_SECTION: Section = Section {
    list: Key::list(
        "transforms",
        "The aliases of the transforms, in the order in which they apply.",
    ),
    common: Plugin::new(
        "transform",
        &[
            TYPE,
            VERSION,
            Key::string(
                "predicate",
                "The alias of a predicate. Only records that satisfy it are transformed.",
            ),
            Key::boolean(
                "negate",
                "Whether to transform the records that don't satisfy the predicate.",
            )
            .default("false"),
        ],
    ),
    class: |index| TRANSFORMS.get(index).map(|class| &class.plugin),
};

pub static PREDICATE_SECTION: Section = Section {
    list: Key::list(
        "predicates",
        "The aliases of the predicates that the transforms use.",
    ),
    common: Plugin::new("predicate", &[TYPE, VERSION]),
    class: |index| PREDICATES.get(index).map(|class| &class.plugin),
};

static SECTIONS: [&Section; 2] = [&TRANSFORM_SECTION, &PREDICATE_SECTION];

/// The checked keys of one alias.
pub struct Declaration<'a> {
    pub alias: &'a str,
    /// What its keys begin with.
    pub prefix: String,
    /// The position of its class in the catalogue.
    pub class: usize,
    pub common: Settings,
    pub settings: Settings,
}

/// Whether [`Chain::new`](crate::Chain::new) reads and checks this key of a connector's config.
pub fn owns(key: &str) -> bool {
    SECTIONS
        .iter()
        .any(|section| key.split('.').next() == Some(section.list.name))
}

/// The keys that the config's transforms and predicates declare, under their full names. The config needn't be valid.
pub fn keys(config: &Config) -> Vec<(String, &'static Key)> {
    let mut keys = Vec::new();
    for section in SECTIONS {
        keys.push((section.list.name.to_owned(), &section.list));
        for alias in section.aliases(config) {
            let prefix = section.prefix(alias);
            let class = config
                .get(&format!("{prefix}type"))
                .and_then(|name| section.find(name).ok());
            let own = class.map_or(&[][..], |(_, plugin)| plugin.keys);
            let declared = section.common.keys.iter().chain(own);
            keys.extend(declared.map(|key| (format!("{prefix}{}", key.name), key)));
        }
    }
    keys
}

impl Section {
    pub fn aliases<'a>(&self, config: &'a Config) -> Vec<&'a str> {
        let list = config.get(self.list.name).map_or("", String::as_str);
        list.split(',')
            .map(str::trim)
            .filter(|alias| !alias.is_empty())
            .collect()
    }

    /// The aliases whose keys are valid. What is wrong with the others is added to `errors`.
    pub fn declarations<'a>(
        &self,
        config: &'a Config,
        errors: &mut Vec<ConfigError>,
    ) -> Vec<Declaration<'a>> {
        let (list, aliases) = (self.list.name, self.aliases(config));
        let mut owned = vec![Config::new(); aliases.len()];
        for (key, value) in with_prefix(config, &format!("{list}.")) {
            // An alias may contain dots, so the longest one owns the key.
            let owners = aliases.iter().zip(&mut owned);
            let owners = owners.filter_map(|(alias, keys)| {
                Some((key.strip_prefix(alias)?.strip_prefix('.')?, keys))
            });
            match owners.min_by_key(|(rest, _)| rest.len()) {
                Some((rest, keys)) => drop(keys.insert(rest.to_owned(), value)),
                None => errors.push(ConfigError::new(
                    format!("{list}.{key}"),
                    format!("this key wouldn't act, because {list} doesn't list its alias"),
                )),
            }
        }
        let mut declarations = Vec::new();
        for (position, (alias, keys)) in aliases.iter().zip(owned).enumerate() {
            if aliases[..position].contains(alias) {
                errors.push(ConfigError::new(list, format!("{alias} is listed twice")));
                continue;
            }
            match self.declaration(alias, keys) {
                Ok(declaration) => declarations.push(declaration),
                Err(found) => errors.extend(
                    found
                        .into_iter()
                        .map(|error| error.below(&self.prefix(alias))),
                ),
            }
        }
        declarations
    }

    fn declaration<'a>(
        &self,
        alias: &'a str,
        keys: Config,
    ) -> Result<Declaration<'a>, Vec<ConfigError>> {
        let (common, own): (Config, Config) = keys
            .into_iter()
            .partition(|(key, _)| self.common.key(key).is_some());
        let common = self.common.settings(&common)?;
        let (class, plugin) = self
            .find(common.text("type"))
            .map_err(|message| vec![ConfigError::new("type", message)])?;
        Ok(Declaration {
            alias,
            prefix: self.prefix(alias),
            class,
            common,
            settings: plugin.settings(&own)?,
        })
    }

    fn prefix(&self, alias: &str) -> String {
        format!("{}.{alias}.", self.list.name)
    }

    fn find(&self, name: &str) -> Result<(usize, &'static Plugin), String> {
        let classes = || (0..).map_while(self.class);
        if let Some(found) = classes()
            .enumerate()
            .find(|(_, plugin)| plugin.is_named(name))
        {
            return Ok(found);
        }
        if classes().any(|plugin| plugin.is_named(&format!("{name}$Value"))) {
            return Err(format!("must be {name}$Key or {name}$Value"));
        }
        let known: indexmap::IndexSet<_> = classes()
            .filter_map(|plugin| plugin.class.rsplit('.').next())
            .collect();
        Err(format!(
            "{name} isn't built in, so it needs one of Java's workers; the built-in {} are: {}",
            self.list.name,
            Vec::from_iter(known).join(", ")
        ))
    }
}
