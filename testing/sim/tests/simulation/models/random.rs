//! The random number generator.

use lws_sim::random::Rng;

#[test]
fn seed_determines_the_sequence() {
    let sequence = |seed| {
        let mut rng = Rng::new(seed);
        (0..4).map(|_| rng.u64(..1000)).collect::<Vec<_>>()
    };
    assert_eq!(sequence(7), sequence(7));
    assert_ne!(sequence(7), sequence(8));
}
