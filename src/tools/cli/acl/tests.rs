//! The commands that Klamm prints for ACLs are the ones that it parses.

use clap::Parser;

use klamm_inspect::acls::arguments;
use klamm_model::{Acl, Operation, PatternType, Resource};

use super::Change;

#[derive(Parser)]
struct Add {
    #[command(flatten)]
    change: Change,
}

#[test]
fn the_arguments_of_an_acl_parse_to_the_same_acl() {
    let names = ["orders", "a*", "*", "**", "-x", "--deny", "it's $HOME"];
    for (name, pattern_type) in names
        .into_iter()
        .flat_map(|name| PatternType::ALL.iter().map(move |it| (name, *it)))
    {
        for principal in [format!("User:{name}"), format!("Role:{name}")] {
            let resource = Resource::group(name);
            let acl = Acl {
                pattern_type,
                host: "::1".into(),
                ..Acl::allow(principal.parse().unwrap(), Operation::Read, resource)
            };
            let words = ["add".to_owned()].into_iter().chain(arguments(&acl));
            let parsed = Add::try_parse_from(words).unwrap();
            assert_eq!(parsed.change.acls().unwrap(), [acl]);
        }
    }
}
