//! Writes `klamm` commands for a shell, with users' text quoted.

use std::fmt;

use klamm_admin::acls::is_printable;

/// The broker settings whose change may delete records. `klamm config` then asks for `--force`.
pub const DELETING_SETTINGS: [&str; 3] = [
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.ms",
];

/// It is shown with `Display`.
pub struct Command {
    subcommand: &'static str,
    operands: Vec<String>,
    options: Vec<String>,
    /// A line for its stdin.
    input: Option<String>,
}

impl Command {
    /// Such as `topic create`.
    pub fn new(subcommand: &'static str) -> Command {
        Command {
            subcommand,
            operands: Vec::new(),
            options: Vec::new(),
            input: None,
        }
    }

    pub fn operand(mut self, operand: impl ToString) -> Command {
        self.operands.push(operand.to_string());
        self
    }

    pub fn flag(mut self, name: &str) -> Command {
        self.options.push(name.to_owned());
        self
    }

    /// Adds the option once for each value, and so not at all for `None`.
    pub fn options(
        mut self,
        name: &str,
        values: impl IntoIterator<Item = impl ToString>,
    ) -> Command {
        (self.options).extend(
            values
                .into_iter()
                .flat_map(|it| option(name, &it.to_string())),
        );
        self
    }

    pub fn input(self, line: impl Into<String>) -> Command {
        let input = Some(line.into());
        Command { input, ..self }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = &self.input {
            write!(out, r"printf '%s\n' {} | ", quote(line))?;
        }
        let words = match self.operands.iter().any(|it| it.starts_with('-')) {
            true => [&self.options[..], &["--".to_owned()], &self.operands].concat(),
            false => [&self.operands[..], &self.options].concat(),
        };
        write!(out, "klamm {}", self.subcommand)?;
        words
            .iter()
            .try_for_each(|word| write!(out, " {}", quote(word)))
    }
}

/// A value that starts with `-` would be taken for another option if it were a word of its own.
pub(crate) fn option(name: &str, value: &str) -> Vec<String> {
    match value.starts_with('-') {
        true => vec![format!("{name}={value}")],
        false => vec![name.to_owned(), value.to_owned()],
    }
}

/// Control characters become escapes, since a terminal would act on them when the command is pasted.
pub(crate) fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:/@".contains(c);
    // zsh expands a word that starts with `=`.
    if word.starts_with(is_plain) && word.chars().all(|c| is_plain(c) || c == '=') {
        return word.to_owned();
    }
    match word.chars().all(|c| is_printable(c) || c == '\n') {
        true => format!("'{}'", word.replace('\'', r"'\''")),
        false => format!("$'{}'", word.as_bytes().escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_text_stays_one_word() {
        let create = Command::new("topic create")
            .operand("a")
            .options("--config", ["x=1", "y=$(z)"]);
        assert_eq!(
            create.to_string(),
            "klamm topic create a --config x=1 --config 'y=$(z)'"
        );
        let reset = Command::new("group reset")
            .operand("-\x1b'")
            .options("--shift-by", Some(-1));
        assert_eq!(
            reset.to_string(),
            r"klamm group reset --shift-by=-1 -- $'-\x1b\''"
        );
        let produce = Command::new("produce").input("it's");
        assert_eq!(
            produce.to_string(),
            r"printf '%s\n' 'it'\''s' | klamm produce"
        );
    }
}
