//! The names and keys that assign pods to groups and subgroups.
//!
//! The webhooks and the controllers must compute the same values. Callers supply any randomness.

use sha1::{Digest, Sha1};

/// The alphabet of Kubernetes' generated names. It has no vowels, so that it cannot spell words.
const NAME_ALPHABET: [char; 27] = [
    'b', 'c', 'd', 'f', 'g', 'h', 'j', 'k', 'l', 'm', 'n', 'p', 'q', 'r', 's', 't', 'v', 'w', 'x',
    'z', '2', '4', '5', '6', '7', '8', '9',
];

/// The length of the random string that is hashed into the `group-key` label with
/// `groupIdentity: Hash`.
const KEY_SEED_LENGTH: usize = 16;

/// Splits `<parent>-<ordinal>` at its last dash. Returns `None` unless the ordinal fits in `i32`.
pub fn parse_ordinal(name: &str) -> Option<(&str, u32)> {
    let (parent, digits) = name.rsplit_once('-')?;
    // `parse` alone would also accept a leading `+`.
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let ordinal = digits.parse::<i32>().ok()?;
    Some((parent, u32::try_from(ordinal).ok()?))
}

/// Returns the *group key* of an Ordinal group: the SHA-1 digest in the `group-key` label of its
/// pods. It stays the same when the group is recreated.
pub fn group_key(namespace: &str, leader_pod: &str) -> String {
    sha1_hex(&format!("{namespace}/{leader_pod}"))
}

/// Returns a random value for the `group-key` label of a group with `groupIdentity: Hash`.
pub fn hash_group_key(namespace: &str, random: u128) -> String {
    sha1_hex(&format!(
        "{namespace}/{}",
        safe_string(random, KEY_SEED_LENGTH)
    ))
}

/// Returns the first 8 characters of a group key, which are used in hostnames.
pub fn short_key(group_key: &str) -> &str {
    group_key.get(..8).unwrap_or(group_key)
}

/// The division of a group's pods into subgroups.
#[derive(Clone, Copy, Debug)]
pub struct Subgroups {
    /// The number of pods in the group.
    pub group_size: i64,
    /// `subGroupSize`.
    pub size: i64,
    /// Whether the type is `LeaderExcluded`.
    pub excludes_leader: bool,
}

impl Subgroups {
    /// Returns the subgroup index of a worker, or `None` on overflow or division by zero.
    ///
    /// For example, let `size` be 2. In a group of 4, the workers are in the subgroups 0, 1 and 1.
    /// In a group of 5, they are in 0, 0, 1 and 1.
    pub fn index_of(self, worker: i64) -> Option<i64> {
        worker
            .checked_sub(self.extra_leaders()?)?
            .checked_div(self.size)
    }

    /// Returns the first and the last worker index in a subgroup, as the inverse of
    /// [`Self::index_of`]. The leader, with index 0, counts as part of subgroup 0. Returns `None`
    /// if `size` is 0 or a number overflows.
    pub fn members(self, subgroup: i64) -> Option<(i64, i64)> {
        let start = self
            .size
            .checked_mul(subgroup)?
            .checked_add(self.extra_leaders()?)?;
        let end = start.checked_add(self.size)?.min(self.group_size);
        let first = if subgroup == 0 { 0 } else { start };
        Some((first, end.checked_sub(1)?))
    }

    /// Returns 1 if the workers alone fill the subgroups, so that the leader does not count toward
    /// `size`. Returns 0 otherwise.
    fn extra_leaders(self) -> Option<i64> {
        let workers_divide = self.group_size.checked_sub(1)?.checked_rem(self.size)? == 0;
        let all_divide = self.group_size.checked_rem(self.size)? == 0;
        Some(i64::from(
            self.excludes_leader || (workers_divide && !all_divide),
        ))
    }
}

/// Returns the hash that identifies a subgroup. `group` is the leader's name, or the `group-key`
/// label with `groupIdentity: Hash`.
pub fn subgroup_key(group: &str, subgroup_index: &str) -> String {
    sha1_hex(&format!("{group}/{subgroup_index}"))
}

/// Encodes `random` as `length` characters of the alphabet that Kubernetes uses for generated
/// names. Only the lowest base-27 digits are used.
pub fn safe_string(random: u128, length: usize) -> String {
    let mut rest = random;
    let mut text = String::with_capacity(length);
    for _ in 0..length {
        let digit = usize::try_from(rest % 27).unwrap_or_default();
        text.extend(NAME_ALPHABET.get(digit));
        rest /= 27;
    }
    text
}

/// Encodes the decimal digits of `number` like Kubernetes' `rand.SafeEncodeString`.
pub fn safe_digits(number: u32) -> String {
    let letter = |digit: u8| NAME_ALPHABET.get(usize::from(digit % 27));
    number.to_string().bytes().filter_map(letter).collect()
}

/// Returns whether [`safe_string`] can produce `text` for this length.
pub fn is_safe_string(text: &str, length: usize) -> bool {
    text.len() == length && text.chars().all(|c| NAME_ALPHABET.contains(&c))
}

fn sha1_hex(text: &str) -> String {
    hex::encode(Sha1::digest(text))
}

/// Returns the SHA-256 digest of `text` in lower-case hex.
pub fn sha256_hex(text: &str) -> String {
    hex::encode(<sha2::Sha256 as sha2::Digest>::digest(text))
}

#[cfg(test)]
mod tests {
    use crate::identity::*;

    /// Returns the number that is encoded as `text`.
    fn random_for(text: &str) -> u128 {
        text.chars().rev().fold(0, |number, c| {
            let digit = NAME_ALPHABET.iter().position(|known| *known == c).unwrap();
            number * 27 + u128::try_from(digit).unwrap()
        })
    }

    #[test]
    fn parses_parent_and_ordinal() {
        for (name, parsed) in [
            ("my-lws-3", Some(("my-lws", 3))),
            ("my-lws-3-12", Some(("my-lws-3", 12))),
            ("-7", Some(("", 7))),
            ("a-007", Some(("a", 7))),
            ("a-2147483647", Some(("a", 2_147_483_647))),
            ("a-2147483648", None),
            ("no-ordinal", None),
            ("a-", None),
            ("a-+3", None),
            ("a3", None),
            ("", None),
        ] {
            assert_eq!(parse_ordinal(name), parsed, "{name}");
        }
    }

    #[test]
    fn ordinal_group_keys_match_known_values() {
        for (namespace, pod, key) in [
            (
                "default",
                "test-sample",
                "95e88034e460983f51a9952fe128729fbc0663b5",
            ),
            (
                "default",
                "podName",
                "390b34ab671d29e9997d7d4252b8bbf8da02f5b7",
            ),
            (
                "leaderworkerset",
                "test-sample",
                "39f5d7e9122b9d94d3932e3720b43fd3b56347e8",
            ),
            (
                "default",
                "leaderworkerset-sample-0",
                "9e1316d2ae590d1547fdcd8e941a83be8889e7d4",
            ),
            (
                "default",
                "my-lws-0",
                "85c75a5bcf357a993c958ca839ff3faf70ec6b0b",
            ),
        ] {
            assert_eq!(group_key(namespace, pod), key, "{namespace}/{pod}");
        }
    }

    #[test]
    fn hash_group_key_depends_on_the_random_input() {
        let random = random_for("bcdfghjklmnpqrst");
        assert_eq!(safe_string(random, 16), "bcdfghjklmnpqrst");
        let key = hash_group_key("default", random);
        assert_eq!(key, "c6da7bccdf722954dd7b0470ffb1e81e301267bc");
        assert_eq!(short_key(&key), "c6da7bcc");
        assert_ne!(hash_group_key("default", random + 1), key);
    }

    #[test]
    fn random_strings_use_the_safe_alphabet() {
        for random in [0, 1, 26, 27, u128::MAX] {
            assert!(is_safe_string(&safe_string(random, 16), 16), "{random}");
        }
        for other in ["aaaaa", "bcdf", "bcdfgh", "BCDFG", "bcd-f"] {
            assert!(!is_safe_string(other, 5), "{other}");
        }
    }

    #[test]
    fn assigns_workers_to_subgroups() {
        for (size, subgroup_size, indexes) in [
            (4, 2, vec![0, 1, 1]),
            (5, 2, vec![0, 0, 1, 1]),
            (3, 1, vec![1, 2]),
            (5, 4, vec![0, 0, 0, 0]),
            (4, 3, vec![0, 0, 0]),
            (3, 3, vec![0, 0]),
            (11, 5, vec![0, 0, 0, 0, 0, 1, 1, 1, 1, 1]),
        ] {
            for (worker, index) in (1..).zip(indexes) {
                assert_eq!(
                    subgroups(size, subgroup_size).index_of(worker),
                    Some(index),
                    "{size}/{subgroup_size}/{worker}"
                );
            }
        }
        assert_eq!(subgroups(4, 0).index_of(1), None);
        assert_eq!(subgroups(i64::MIN, -1).index_of(1), None);
    }

    #[test]
    fn subgroup_keys_match_known_values() {
        let hash_key = "c6da7bccdf722954dd7b0470ffb1e81e301267bc";
        for (group, index, key) in [
            ("my-lws-0", "0", "5deee8c4a097c2901d4bc8feeb358a6e7ef32eac"),
            ("my-lws-0", "1", "342acf7ff6f85b42bb1b926ba95b46e5f1d93839"),
            (hash_key, "0", "2a05d75a28ada4e83e2a0ea5d0222802c5f09192"),
            (hash_key, "1", "bd596f06c409f076c7d86eeea719086a483cc506"),
        ] {
            assert_eq!(subgroup_key(group, index), key, "{group}/{index}");
        }
    }

    fn subgroups(group_size: i64, size: i64) -> Subgroups {
        Subgroups {
            group_size,
            size,
            excludes_leader: false,
        }
    }

    #[test]
    fn subgroups_of_one_worker_start_at_0_if_the_leader_is_excluded() {
        let subgroups = Subgroups {
            excludes_leader: true,
            ..subgroups(3, 1)
        };
        assert_eq!([1, 2].map(|it| subgroups.index_of(it)), [Some(0), Some(1)]);
        assert_eq!(subgroups.members(1), Some((2, 2)));
    }
}
