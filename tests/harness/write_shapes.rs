//! `write-shapes BOOTSTRAP DIRECTORY` writes the [shapes](klamm_harness::shapes) of logs for clients in other languages.
//! It prints their topics, and stores what a consumer should read in `TOPIC.committed` and `TOPIC.uncommitted`.

use std::path::Path;

use klamm_client::Client;
use klamm_model::Isolation::{ReadCommitted, ReadUncommitted};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let args: Vec<String> = std::env::args().collect();
    let client = Client::connect(args[1].as_str()).await.unwrap();
    for shape in klamm_harness::shapes::write_all(&client).await {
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
