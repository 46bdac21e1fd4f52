//! Who is found by an address alone.

use tokio::net::TcpListener;

use super::cluster::*;
use crate::{Address, Seen, Settings};

async fn seen(by: &Broker, at: &Address) -> Result<Seen, String> {
    let mut sights = within("it has looked", by.peers.seek(at)).await;
    assert_eq!(sights.len(), 1, "{sights:?}");
    sights.remove(0).who
}

#[tokio::test]
async fn a_broker_says_who_it_is_to_who_knows_the_secret() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let told = Address {
        host: "two.example".to_owned(),
        port: 7,
    };
    let two = Settings {
        reached_at: Some(told.clone()),
        ..settings(2)
    };
    let (one, two) = (
        Broker::start(settings(1)).await,
        Broker::start_at(two, listener),
    );
    let found = seen(&one, &address(two.at)).await.expect("it is there");
    assert_eq!((found.broker, found.is_self), (2, false));
    assert_eq!(found.at, [told, address(two.at)]);
    assert_eq!(found.about, "about 2");
    assert!(!one.peers.is_up(2), "it was only looked at");
    let own = seen(&one, &address(one.at)).await.expect("it is there");
    assert_eq!((own.broker, own.is_self), (1, true));
}

#[tokio::test]
async fn what_is_wrong_with_an_address_is_said() {
    let one = Broker::start(settings(1)).await;
    let foreign = Settings {
        cluster_id: "loom".to_owned(),
        ..settings(2)
    };
    let stranger = Settings {
        secrets: secrets(&[2]),
        ..settings(2)
    };
    for (other, expected) in [
        (
            foreign,
            "refused: this is cluster loom, and broker 1 is one of cluster mill",
        ),
        (
            stranger,
            "the other side does not know the secret that this one uses",
        ),
        (
            settings(1),
            "another process there is broker 1, too: each needs a node.id of its own",
        ),
    ] {
        let other = Broker::start(other).await;
        let why = seen(&one, &address(other.at)).await.expect_err("refused");
        assert_eq!(why, expected);
    }
    let nobody = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let at = address(nobody.local_addr().expect("bound"));
    drop(nobody);
    assert!(seen(&one, &at).await.is_err());
}

#[tokio::test]
async fn a_broker_that_dials_is_met_where_it_says() {
    let told = Address {
        host: "two.example".to_owned(),
        port: 7,
    };
    let two = Settings {
        reached_at: Some(told.clone()),
        ..settings(2)
    };
    let (one, two) = (Broker::start(settings(1)).await, Broker::start(two).await);
    two.know(&[(1, one.at)]);
    let seen = Address {
        host: "127.0.0.1".to_owned(),
        port: 7,
    };
    let expected = Heard::Met(2, vec![told, seen]);
    one.until_heard("it is met", |it| it.heard().contains(&expected))
        .await;
}
