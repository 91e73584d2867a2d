//! Runs the target named by `LWS_FUZZ_TARGET` under libFuzzer.

#![no_main]

use std::sync::LazyLock;

use fastrand::Rng;
use libfuzzer_sys::{fuzz_crossover, fuzz_mutator, fuzz_target, fuzzer_mutate};
use lws_fuzz::{Target, mutation, target};
use serde_json::Value;

static TARGET: LazyLock<Option<Target>> =
    LazyLock::new(|| target(&std::env::var("LWS_FUZZ_TARGET").ok()?));

fuzz_target!(|bytes: &[u8]| {
    let outcome = TARGET.as_ref().map(|target| target.run(bytes));
    assert!(matches!(outcome, Some(Ok(()))), "{outcome:?}");
});

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    let mut rng = Rng::with_seed(seed.into());
    let document = data
        .get(..size)
        .and_then(|data| serde_json::from_slice::<Value>(data).ok());
    if let Some(mut document) = document.filter(|_| rng.usize(..8) > 0) {
        for _ in 0..=rng.usize(..3) {
            mutation::mutate(&mut document, &mut rng);
        }
        if let Some(length) = write(&document, data, max_size) {
            return length;
        }
    }
    fuzzer_mutate(data, size, max_size)
});

fuzz_crossover!(|one: &[u8], other: &[u8], out: &mut [u8], seed: u32| {
    let mut rng = Rng::with_seed(seed.into());
    let (Ok(mut document), Ok(other)) =
        (serde_json::from_slice(one), serde_json::from_slice(other))
    else {
        return 0;
    };
    mutation::crossover(&mut document, &other, &mut rng);
    let capacity = out.len();
    write(&document, out, capacity).unwrap_or_default()
});

/// Serializes a document into `data` and returns its length, or `None` if it does not fit.
fn write(document: &Value, data: &mut [u8], capacity: usize) -> Option<usize> {
    let text = serde_json::to_vec(document).ok()?;
    let length = text.len();
    data.get_mut(..length)
        .filter(|_| length <= capacity)?
        .copy_from_slice(&text);
    Some(length)
}
