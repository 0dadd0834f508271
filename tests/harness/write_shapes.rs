//! `write-shapes BOOTSTRAP DIRECTORY` writes the [shapes](klamm_harness::shapes) of logs for clients in other languages.
//! It prints their topics, and stores what a consumer should read in `TOPIC.committed` and `TOPIC.uncommitted`.

use std::path::Path;

use klamm_client::Client;
use klamm_harness::shapes::{write_all, write_tiered};
use klamm_model::Isolation::{ReadCommitted, ReadUncommitted};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let args: Vec<String> = std::env::args().collect();
    let client = Client::connect(args[1].as_str()).await.unwrap();
    let (local, tiered) = tokio::join!(write_all(&client), write_tiered(&client));
    for shape in local.into_iter().chain(tiered) {
        for (isolation, name) in [
            (ReadCommitted, "committed"),
            (ReadUncommitted, "uncommitted"),
        ] {
            let file = Path::new(&args[2]).join(shape.topic).with_extension(name);
            std::fs::write(file, shape.values(isolation).join("\n") + "\n").unwrap();
        }
        println!("{}", shape.topic);
    }
}
