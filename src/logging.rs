//! Logs to stderr in the formats of zap, controller-runtime's logger: tab-separated text, or JSON
//! with the keys `level`, `ts`, `logger` and `msg`.

use std::fmt;

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormattedFields};
use tracing_subscriber::registry::LookupSpan;

use crate::flags::{Encoder, LogFlags, LogFormat, LogLevel, TimeEncoding};

/// Installs the global logger. Directives in `RUST_LOG` are appended to the filter.
///
/// # Errors
/// Fails if a logger is already installed.
pub fn start(flags: &LogFlags) -> Result<(), tracing_subscriber::util::TryInitError> {
    use tracing_subscriber::util::SubscriberInitExt as _;
    let extra = std::env::var("RUST_LOG").unwrap_or_default();
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        // Ignore write errors. They would be reported with `eprintln!`, which panics if stderr is
        // closed.
        .log_internal_errors(false)
        .with_env_filter(EnvFilter::new(format!("{},{extra}", filter(flags))))
        .fmt_fields(JsonFields::new())
        .event_format(LineFormatter {
            encoder: encoder(flags),
            time: flags.zap_time_encoding,
        })
        .finish()
        .try_init()
}

/// Builds the log filter. Libraries log only warnings and errors. kube's logging of failed requests
/// is disabled, because callers log those failures and response bodies can contain user data.
fn filter(flags: &LogFlags) -> String {
    let default = if flags.zap_devel {
        LogLevel::Debug
    } else {
        LogLevel::Info
    };
    let own_level = match flags.zap_log_level.unwrap_or(default) {
        LogLevel::Error => "error",
        LogLevel::Info | LogLevel::Verbosity(0..=2) => "info",
        LogLevel::Debug | LogLevel::Verbosity(3..=4) => "debug",
        LogLevel::Verbosity(5..) => "trace",
    };
    let libraries = if own_level == "error" {
        "error"
    } else {
        "warn"
    };
    format!(
        "{libraries},kube_client::client=off,kube_runtime=error,setup={own_level},lws={own_level}"
    )
}

fn encoder(flags: &LogFlags) -> Encoder {
    let default = if flags.zap_devel {
        Encoder::Console
    } else {
        Encoder::Json
    };
    let alias = flags.log_format.map(|format| match format {
        LogFormat::Json => Encoder::Json,
        LogFormat::Text => Encoder::Console,
    });
    alias.or(flags.zap_encoder).unwrap_or(default)
}

/// Writes one line per event.
struct LineFormatter {
    encoder: Encoder,
    time: TimeEncoding,
}

impl<S> FormatEvent<S, JsonFields> for LineFormatter
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    fn format_event(
        &self,
        cx: &FmtContext<'_, S, JsonFields>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        for span in cx
            .event_scope()
            .into_iter()
            .flat_map(|scope| scope.from_root())
        {
            if let Some(span_fields) = span.extensions().get::<FormattedFields<JsonFields>>()
                && let Ok(Value::Object(span_fields)) = serde_json::from_str(&span_fields.fields)
            {
                fields.rest.extend(span_fields);
            }
        }
        event.record(&mut fields);
        let logger = event.metadata().target();
        let level = level(*event.metadata().level());
        let time = time(Timestamp::now(), self.time);
        match self.encoder {
            Encoder::Console => {
                let time = time
                    .as_str()
                    .map_or_else(|| time.to_string(), str::to_owned);
                write!(
                    line,
                    "{time}\t{}\t{logger}\t{}",
                    level.to_uppercase(),
                    fields.message
                )?;
                if fields.rest.is_empty() {
                    writeln!(line)
                } else {
                    writeln!(line, "\t{}", Value::Object(fields.rest))
                }
            }
            Encoder::Json => {
                let mut object = fields.rest;
                object.extend([
                    ("level".to_owned(), json!(level)),
                    ("ts".to_owned(), time),
                    ("logger".to_owned(), json!(logger)),
                    ("msg".to_owned(), json!(fields.message)),
                ]);
                writeln!(line, "{}", Value::Object(object))
            }
        }
    }
}

fn level(level: Level) -> &'static str {
    match level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        _ => "debug",
    }
}

fn time(now: Timestamp, encoding: TimeEncoding) -> Value {
    match encoding {
        TimeEncoding::Epoch => json!(now.as_duration().as_secs_f64()),
        TimeEncoding::Millis => json!(now.as_millisecond()),
        TimeEncoding::Nanos => json!(now.as_duration().as_secs_f64() * 1e9),
        TimeEncoding::Iso8601 => json!(now.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string()),
        TimeEncoding::Rfc3339 => json!(now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()),
        TimeEncoding::Rfc3339nano => json!(now.strftime("%Y-%m-%dT%H:%M:%S.%9fZ").to_string()),
    }
}

/// The message of an event and its other fields.
#[derive(Default)]
struct Fields {
    message: String,
    rest: Map<String, Value>,
}

impl Fields {
    fn put(&mut self, field: &Field, value: Value) {
        self.rest.insert(field.name().to_owned(), value);
    }
}

impl Visit for Fields {
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, json!(value));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, json!(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, json!(value));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, json!(value));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" {
            self.message = value.to_owned()
        } else {
            self.put(field, json!(value))
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use clap::Parser as _;

    use super::*;
    use crate::flags::Flags;

    fn flags(args: &[&str]) -> LogFlags {
        Flags::parse_from(std::iter::once(&"lws-manager").chain(args)).log
    }

    #[derive(Clone, Default)]
    struct Buffer(Arc<Mutex<Vec<u8>>>);

    impl Write for Buffer {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    fn logged(encoder: Encoder) -> String {
        let buffer = Buffer::default();
        let writer = buffer.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(move || writer.clone())
            .fmt_fields(JsonFields::new())
            .event_format(LineFormatter {
                encoder,
                time: TimeEncoding::Rfc3339,
            })
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            let _entered =
                tracing::info_span!("reconcile", name = "demo", generation = 3).entered();
            tracing::info!(target: "setup", reason = "service_missing", "created {}", "it");
        });
        let bytes = buffer.0.lock().unwrap().clone();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn json_has_zap_keys_and_span_fields() {
        let line: Value = serde_json::from_str(&logged(Encoder::Json)).unwrap();
        assert!(line["ts"].as_str().unwrap().ends_with('Z'));
        for (key, value) in [
            ("level", json!("info")),
            ("logger", json!("setup")),
            ("msg", json!("created it")),
            ("reason", json!("service_missing")),
            ("name", json!("demo")),
            ("generation", json!(3)),
        ] {
            assert_eq!(line[key], value, "{key}");
        }
    }

    #[test]
    fn console_format_is_tab_separated() {
        let line = logged(Encoder::Console);
        let parts: Vec<&str> = line.trim_end().split('\t').collect();
        assert_eq!(parts[1..4], ["INFO", "setup", "created it"]);
        assert!(
            parts[4].contains("\"reason\":\"service_missing\""),
            "{line}"
        );
    }

    #[test]
    fn flags_select_the_format() {
        assert_eq!(encoder(&flags(&[])), Encoder::Console);
        assert_eq!(encoder(&flags(&["--zap-devel=false"])), Encoder::Json);
        assert_eq!(encoder(&flags(&["--zap-encoder=json"])), Encoder::Json);
        assert_eq!(
            encoder(&flags(&["--zap-devel=false", "--log-format=text"])),
            Encoder::Console
        );
    }

    #[test]
    fn flags_select_the_level() {
        for (args, expected) in [
            (&[][..], "setup=debug"),
            (&["--zap-devel=false"], "lws=info"),
            (&["--zap-log-level=2"], "lws=info"),
            (&["--zap-log-level=4"], "lws=debug"),
            (&["--zap-log-level=5"], "lws=trace"),
            (&["--zap-log-level=error"], "lws=error"),
        ] {
            assert!(filter(&flags(args)).contains(expected), "{args:?}");
        }
    }

    #[test]
    fn response_bodies_are_never_logged() {
        assert!(filter(&flags(&["--zap-log-level=9"])).contains("kube_client::client=off"));
    }
}
