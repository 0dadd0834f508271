//! Writes the manual's reference of commands and options from their definitions.

use std::fmt::Write;

use clap::{Arg, Args, Command};

use crate::connection::Bootstrap;

/// The options for connecting, which most commands share and the reference lists once.
pub fn connection_options() -> String {
    table(&Vec::from_iter(connection().get_arguments()))
}

/// A section for the command and for each of its subcommands. `path` is what a user types, such as `klamm topic`.
pub fn sections(path: &str, command: &Command) -> String {
    let level = "#".repeat(path.split(' ').count().min(3));
    let mut text = format!("{level} {path}\n\n");
    let about = command.get_long_about().or(command.get_about());
    let about = about.map(ToString::to_string).unwrap_or_default();
    for paragraph in about.split("\n\n") {
        _ = writeln!(text, "{}\n", as_paragraph(paragraph));
    }
    let shared = connection();
    let is_shared = |argument: &&Arg| {
        shared
            .get_arguments()
            .any(|other| row(other) == row(argument))
    };
    let visible = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set());
    let (connecting, own): (Vec<_>, Vec<_>) = visible.partition(is_shared);
    if !own.is_empty() || !command.has_subcommands() {
        let usage = command.clone().bin_name(path).render_usage().to_string();
        let lines = Vec::from_iter(usage.trim_start_matches("Usage:").lines().map(str::trim));
        _ = writeln!(text, "```text\n{}\n```\n", lines.join("\n"));
    }
    if !own.is_empty() {
        text += &table(&own);
    }
    match connecting.len() {
        0 => {}
        count if count == shared.get_arguments().count() => {
            text += "It takes the [options for connecting](#options-for-connecting).\n\n"
        }
        _ => text += &table(&connecting),
    }
    for subcommand in command
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
    {
        text += &sections(&format!("{path} {}", subcommand.get_name()), subcommand);
    }
    text
}

/// Panics unless the page has this text between the comments `<!-- NAME: … -->` and `<!-- end of NAME -->`. With
/// `KLAMM_UPDATE_DOCS`, it writes the text there instead.
pub fn check(path: &str, name: &str, text: &str) {
    let page = std::fs::read_to_string(path).expect("the page exists");
    let start = page
        .find(&format!("<!-- {name}: "))
        .expect("it has the first comment");
    let start = start + page[start..].find('\n').expect("a line follows");
    let end = page
        .find(&format!("<!-- end of {name} -->"))
        .expect("it has the second comment");
    let made = format!("{}\n\n{text}{}", &page[..start], &page[end..]);
    match std::env::var_os("KLAMM_UPDATE_DOCS") {
        Some(_) => std::fs::write(path, made).expect("the page is writable"),
        None => assert!(
            page == made,
            "{path} is outdated: KLAMM_UPDATE_DOCS=1 rewrites it"
        ),
    }
}

fn connection() -> Command {
    Bootstrap::augment_args(Command::new("connection"))
}

fn table(arguments: &[&Arg]) -> String {
    let rows = String::from_iter(arguments.iter().map(|argument| row(argument)));
    format!("| Argument | Meaning |\n|---|---|\n{rows}\n")
}

fn row(argument: &Arg) -> String {
    let mut names = Vec::from_iter(argument.get_short().map(|letter| format!("`-{letter}`")));
    let long = argument.get_long().map(|name| format!("--{name}"));
    let value = argument
        .get_action()
        .takes_values()
        .then(|| match argument.get_value_names() {
            Some(names) => names.join(" "),
            None => argument.get_id().as_str().to_uppercase(),
        });
    names.push(format!(
        "`{}`",
        Vec::from_iter(long.into_iter().chain(value)).join(" ")
    ));

    let help = argument.get_long_help().or(argument.get_help());
    let mut facts = Vec::from_iter(help.map(|help| as_sentences(&help.to_string())));
    if argument.get_action().takes_values() {
        let choices = argument.get_possible_values();
        let choices = Vec::from_iter(choices.iter().filter(|choice| !choice.is_hide_set()).map(
            |choice| match choice.get_help() {
                Some(help) => format!(
                    "`{}`: {}",
                    choice.get_name(),
                    as_sentences(&help.to_string())
                ),
                None => format!("`{}`", choice.get_name()),
            },
        ));
        match choices.iter().all(|choice| choice.ends_with('`')) {
            true if choices.is_empty() => {}
            true => facts.push(format!("One of {}.", choices.join(", "))),
            false => facts.extend(choices),
        }
        let defaults = argument.get_default_values().iter();
        facts.extend(defaults.map(|value| format!("Default: `{}`.", value.display())));
    }
    facts.extend(
        argument
            .get_env()
            .map(|name| format!("Environment: `{}`.", name.display())),
    );
    let cells = [names.join(", "), facts.join(" ")].map(|cell| cell.replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

/// Help keeps the lines of a list or an example.
fn as_paragraph(help: &str) -> String {
    match help.trim_end().contains('\n') {
        true => format!("```text\n{}\n```", help.trim_end()),
        false => as_sentences(help),
    }
}

/// As one line of Markdown that ends with a full stop. Help is plain text, apart from its backticks.
fn as_sentences(help: &str) -> String {
    let (mut text, mut is_code) = (String::new(), false);
    let paragraphs = help
        .split("\n\n")
        .map(|paragraph| paragraph.trim().trim_end_matches('.'));
    for character in Vec::from_iter(paragraphs)
        .join(". ")
        .replace('\n', " ")
        .chars()
    {
        is_code ^= character == '`';
        if !is_code && "\\<*[$".contains(character) {
            text.push('\\');
        }
        text.push(character);
    }
    text + "."
}
