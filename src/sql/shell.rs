//! The interactive shell.

use anyhow::Result;
use klamm_command::output::{inform, warn};
use klamm_sql_language::is_complete;
use klamm_sql_output::explain;
use rustyline::error::ReadlineError;
use rustyline::{Config, DefaultEditor};

use super::terminal::Terminal;

/// In the home directory.
const HISTORY_FILE: &str = ".klamm_sql_history";
const HISTORY_ENTRIES: usize = 1000;
const HELP: &str = "End statements with a semicolon. Try SHOW TABLES; DESCRIBE topic; SHOW QUERIES; Ctrl-D leaves.";

pub async fn run(terminal: &Terminal) -> Result<()> {
    let mut editor =
        DefaultEditor::with_config(Config::builder().max_history_size(HISTORY_ENTRIES)?.build())?;
    let history = std::env::home_dir().unwrap_or_default().join(HISTORY_FILE);
    // The shell also works without a history file.
    _ = editor.load_history(&history);
    inform(HELP);
    while let Some(script) = read_statements(&mut editor)? {
        editor.add_history_entry(script.trim())?;
        _ = editor.append_history(&history);
        if let Err(error) = terminal.run_script(&script).await {
            warn(&explain(error).to_string());
        }
    }
    Ok(())
}

/// `None` if the user leaves.
fn read_statements(editor: &mut DefaultEditor) -> Result<Option<String>> {
    let mut script = String::new();
    loop {
        match editor.readline(if script.is_empty() { "sql> " } else { "  -> " }) {
            Ok(line) => script += &(line + "\n"),
            Err(ReadlineError::Interrupted) => script.clear(),
            Err(ReadlineError::Eof) => return Ok(None),
            Err(error) => return Err(error.into()),
        }
        match &*script.trim().trim_end_matches(';').to_lowercase() {
            "exit" | "quit" | "\\q" => return Ok(None),
            "help" | "\\?" => inform(HELP),
            "" => {}
            _ if is_complete(&script) => return Ok(Some(script)),
            _ => continue,
        }
        script.clear();
    }
}
