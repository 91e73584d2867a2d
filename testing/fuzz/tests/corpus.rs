//! Replays the corpus without libFuzzer.

use std::path::Path;

use lws_fuzz::TARGETS;

#[test]
#[ignore = "suite seeds: replays every input of the corpus"]
fn corpus_passes_every_fuzz_target() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus");
    let mut failures = Vec::new();
    for target in TARGETS {
        let entries: Vec<_> = corpus.join(target.name).read_dir().unwrap().collect();
        assert!(!entries.is_empty(), "{} has no corpus", target.name);
        for entry in entries {
            let path = entry.unwrap().path();
            // Identifies the input if the target panics.
            println!("{}", path.display());
            if let Err(error) = target.run(&std::fs::read(&path).unwrap()) {
                failures.push(format!("{}: {error:#}", path.display()));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
