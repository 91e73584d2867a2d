//! Build information. Release builds set the commit and date through environment variables.

/// The version with a leading `v`, as in the tag of its release.
pub const GIT_VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));
/// Commit that was built.
pub const GIT_COMMIT: &str = match option_env!("LWS_GIT_COMMIT") {
    Some(commit) if !commit.is_empty() => commit,
    _ => "unknown",
};
/// Date of the build.
pub const BUILD_DATE: &str = match option_env!("LWS_BUILD_DATE") {
    Some(date) => date,
    None => "N/A",
};

/// Returns the output of `--version`.
pub fn lines() -> String {
    format!("Version: {GIT_VERSION}\nBuild Date: {BUILD_DATE}\nGit Commit: {GIT_COMMIT}")
}

/// Returns the user agent for API requests.
pub fn user_agent() -> String {
    agent(GIT_VERSION, std::env::consts::OS, arch(), GIT_COMMIT)
}

/// Returns the platform in Go's notation, such as `linux/amd64`.
pub fn platform() -> String {
    format!("{}/{}", std::env::consts::OS, arch())
}

/// Returns whether an API server version is supported. Some providers report a minor like `35+`.
pub fn supports(major: &str, minor: &str) -> bool {
    let minor = minor.trim_end_matches(|letter: char| !letter.is_ascii_digit());
    major == "1"
        && minor
            .parse()
            .is_ok_and(|minor: u32| (34..=38).contains(&minor))
}

fn arch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn agent(version: &str, os: &str, arch: &str, commit: &str) -> String {
    let short = commit.get(..7).unwrap_or(commit);
    format!("lws/{version} ({os}/{arch}) {short}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn supports_only_tested_minor_versions() {
        for (minor, expected) in [
            ("33", false),
            ("34", true),
            ("35+", true),
            ("38", true),
            ("39", false),
            ("", false),
        ] {
            assert_eq!(supports("1", minor), expected, "{minor}");
        }
        assert!(!supports("2", "35"));
    }

    #[test]
    fn user_agent_has_version_platform_and_short_commit() {
        for (commit, short) in [
            ("a1b2c3d4e5", "a1b2c3d"),
            ("unknown", "unknown"),
            ("abc", "abc"),
        ] {
            let expected = format!("lws/v1.0.0 (linux/amd64) {short}");
            assert_eq!(agent("v1.0.0", "linux", "amd64", commit), expected);
        }
    }
}
