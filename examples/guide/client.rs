//! The client of `crates/smr/README.md`. It is compiled as a module of `crates/smrcloud/tests/excerpts.rs`.

use std::error::Error;

use smr::client::Failure;

async fn add_a_pen() -> Result<(), Box<dyn Error>> {
    let client = smr::client::connect_as("stock.json", "owner.key")?;
    let mut answer = client.call(b"add pen 1".to_vec()).await;
    while let Err(Failure::Unknown(unknown)) = answer {
        answer = client.ask_again(*unknown).await; // still runs at most once
    }
    let answer = smr::answer::decode(answer?.outcome); // also has `is_refusal` and `code`
    println!("{}", String::from_utf8_lossy(&answer.bytes));
    client.close().await;
    Ok(())
}
