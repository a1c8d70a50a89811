//! A subscriber that only keeps the text of each span and event.

use std::cell::Cell;
use std::fmt::{Debug, Write};
use std::sync::{Arc, Mutex};
use tracing::{Event, Metadata, Subscriber, field, span};

thread_local! {
    /// How many spans this thread has entered.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, Default)]
pub(crate) struct Capture(pub(crate) Arc<Mutex<Vec<String>>>);

impl Subscriber for Capture {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }
    fn new_span(&self, span: &span::Attributes<'_>) -> span::Id {
        let mut text = format!("SPAN {}", span.metadata().name());
        span.record(&mut Fields(&mut text));
        self.0.lock().unwrap().push(text);
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn event(&self, event: &Event<'_>) {
        let mut text = event.metadata().level().to_string();
        event.record(&mut Fields(&mut text));
        if DEPTH.get() > 0 {
            text.push_str(" (in a span)");
        }
        self.0.lock().unwrap().push(text);
    }
    fn enter(&self, _: &span::Id) {
        DEPTH.set(DEPTH.get() + 1);
    }
    fn exit(&self, _: &span::Id) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

struct Fields<'a>(&'a mut String);

impl field::Visit for Fields<'_> {
    fn record_debug(&mut self, field: &field::Field, value: &dyn Debug) {
        write!(self.0, " {}={value:?}", field.name()).unwrap();
    }
}
