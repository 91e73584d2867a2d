//! Estimates the memory of parsed JSON without parsing it.
//!
//! Limiting the length of the text would not bound that memory: the 8 bytes of `{"a":1},` take
//! about 700 bytes as a [`serde_json::Value`].

/// The bytes of one B-tree node, which every non-empty JSON object allocates.
const OBJECT_BYTES: usize = 640;
/// The bytes of the first allocation of an array.
const ARRAY_BYTES: usize = 128;
/// The bytes of each further element or field, including unused allocated space.
const ELEMENT_BYTES: usize = 128;
/// How often each input byte is held in memory: in the parsed value, the patch and the response.
const COPIES: usize = 3;
/// Nesting depth of `request.object` and `request.oldObject` in an AdmissionReview.
const OBJECT_DEPTH: usize = 3;

/// The estimated memory of a parsed JSON document, in bytes.
#[derive(Debug, Default)]
pub struct JsonSize {
    /// The estimate for the whole document.
    pub total: usize,
    /// For an AdmissionReview: the estimate for the largest field of `request`, normally `object`
    /// or `oldObject`.
    pub largest_object: usize,
}

impl JsonSize {
    /// Returns whether the estimate for well-formed `json` is above `max_bytes`. Short texts are
    /// not scanned.
    pub fn exceeds(json: &[u8], max_bytes: usize) -> bool {
        // Skip the scan if even the worst input of this length fits. The worst is nested objects,
        // which allocate one object for every five bytes (`{"":}`).
        let most_per_byte = OBJECT_BYTES / 5 + COPIES;
        json.len() > max_bytes / most_per_byte && Self::estimate(json).total > max_bytes
    }

    /// Estimates the bytes of the object field `name`, whose value is the JSON text `json`.
    pub fn of_field(name: &str, json: &str) -> usize {
        Self::of_string_field(name, "") + Self::estimate(json.as_bytes()).total
    }

    /// Estimates the bytes of the object field `name`, whose value is a string.
    pub fn of_string_field(name: &str, value: &str) -> usize {
        ELEMENT_BYTES + COPIES * (name.len() + value.len())
    }

    /// Estimates the parsed size of `json`, which need not be valid, in linear time and constant
    /// memory.
    pub fn estimate(json: &[u8]) -> Self {
        let mut size = Self::default();
        let (mut depth, mut object_start) = (0_usize, 0);
        let mut in_string = false;
        let mut rest = json;
        while let [byte, tail @ ..] = rest {
            rest = tail;
            size.total += COPIES;
            match byte {
                b'"' => in_string = !in_string,
                b'\\' => {
                    rest = rest.get(1..).unwrap_or_default();
                    size.total += COPIES;
                }
                _ if in_string => {}
                b',' => size.total += ELEMENT_BYTES,
                b'{' | b'[' => {
                    depth += 1;
                    if depth == OBJECT_DEPTH {
                        object_start = size.total;
                    }
                    size.total += match (byte, rest) {
                        (_, [b'}' | b']', ..]) => 0,
                        (b'{', _) => OBJECT_BYTES,
                        _ => ARRAY_BYTES,
                    };
                }
                b'}' | b']' => {
                    if depth == OBJECT_DEPTH {
                        size.largest_object = size.largest_object.max(size.total - object_start);
                    }
                    depth = depth.saturating_sub(1);
                }
                _ => {}
            }
        }
        size
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_brackets_and_commas_only_outside_strings() {
        for (json, structure) in [
            ("{}", 0),
            ("]]}", 0),
            (r#""{[,\"{[,""#, 0),
            (
                r#"["\\",{"a":1}]"#,
                ARRAY_BYTES + ELEMENT_BYTES + OBJECT_BYTES,
            ),
        ] {
            let size = JsonSize::estimate(json.as_bytes());
            assert_eq!(size.total, json.len() * COPIES + structure, "{json}");
        }
    }
}
