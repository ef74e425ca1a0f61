//! A capsule. Whoever knows a recipient and may write to the store can make one that decrypts.

use seedbed::capsule::Capsule;

pub fn run(data: &[u8]) {
    match Capsule::from_bytes(data) {
        Ok(capsule) => {
            let written = capsule.to_bytes();
            let again = Capsule::from_bytes(&written).expect("it can be read again");
            assert!(again.to_bytes() == written, "it changes when it is read");
        }
        Err(error) => assert!(error.to_string().len() < 200, "it quotes the capsule"),
    }
}
