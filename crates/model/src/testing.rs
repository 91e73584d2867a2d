//! Decodes objects for the unit tests of this crate. They cannot use `lws-fixtures`, whose builders
//! return the types of the library instead of those under test.

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::Pod;
use crate::wire::WirePod;

/// Decodes `object` as the type `Wire`, and reduces it as a watch does.
pub fn decode<Wire: DeserializeOwned + Into<T>, T>(object: Value) -> T {
    serde_json::from_value::<Wire>(object).unwrap().into()
}

pub fn pod_with_status(status: Value) -> Pod {
    decode::<WirePod, _>(json!({"status": status}))
}

/// Returns the time `second` seconds after the start of a test.
pub fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}
