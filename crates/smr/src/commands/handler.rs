//! The functions that execute declared commands, and their conversions from and to JSON.

use std::any::Any;

use serde::Serialize;
use serde::de::DeserializeOwned;
use smr_exec::Context;
use smr_exec::declared::Executing;
use smr_schema::form::{self, Form};
use smr_schema::json;
use smr_wire::answer;

/// An `async fn(&A, &Context, I) -> Result<O, Refusal>`. Each such function implements this trait.
pub trait Handler<'a, A: 'a, I, O>: Send + Sync + 'static {
    /// The future of the function.
    type Running: Future<Output = Result<O, Refusal>> + Send + 'a;

    /// Calls the function.
    fn handle(&self, application: &'a A, ctx: &'a Context, input: I) -> Self::Running;
}

impl<'a, A: 'a, I, O, F, R> Handler<'a, A, I, O> for F
where
    F: Fn(&'a A, &'a Context, I) -> R + Send + Sync + 'static,
    R: Future<Output = Result<O, Refusal>> + Send + 'a,
{
    type Running = R;

    fn handle(&self, application: &'a A, ctx: &'a Context, input: I) -> R {
        self(application, ctx, input)
    }
}

/// The reason for which a handler refuses its command. The caller gets `error: ` and the reason. `?` makes
/// one of a text or of any error.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    reason: String,
    code: Option<String>,
}

impl Refusal {
    /// Refuses the argument at `path`, such as `seats[2].row`. The gateway answers with 400 instead of 409.
    pub fn argument(path: &str, why: impl std::fmt::Display) -> Refusal {
        form::wrong_argument(path, why).into()
    }

    /// Adds a code of the program's own, which clients get as a field.
    ///
    /// # Panics
    /// Unless it has 1 to 64 ASCII letters, digits, `_`, `-` and `.`.
    #[must_use]
    pub fn with_code(self, code: &str) -> Refusal {
        assert!(
            answer::is_code(code),
            "{code:?} is no code: it needs 1 to 64 letters, digits, `_`, `-` and `.`"
        );
        Refusal { code: Some(code.to_owned()), ..self }
    }

    fn reply(self) -> Vec<u8> {
        answer::of_refusal(&self.reason, self.code.as_deref())
    }
}

impl<T: std::fmt::Display> From<T> for Refusal {
    fn from(reason: T) -> Refusal {
        Refusal { reason: reason.to_string(), code: None }
    }
}

type Run<A> = Box<dyn for<'a> Fn(&'a A, &'a Context, Vec<u8>, Form) -> Executing<'a> + Send + Sync>;

/// A handler from bytes to bytes.
pub(super) struct Erased<A> {
    run: Run<A>,
    check: fn(&[u8]) -> Result<(), Refusal>,
}

impl<A> Erased<A> {
    pub(super) fn run<'a>(
        &self,
        application: &'a A,
        ctx: &'a Context,
        input: Vec<u8>,
        form: Form,
    ) -> Executing<'a> {
        (self.run)(application, ctx, input, form)
    }

    /// Whether the type of the handler takes `input`.
    pub(super) fn check(&self, input: &[u8]) -> Result<(), String> {
        (self.check)(input).map_err(|refusal| refusal.reason)
    }
}

pub(super) fn raw<A: 'static>(handler: impl for<'a> Handler<'a, A, Vec<u8>, Vec<u8>>) -> Erased<A> {
    let run: Run<A> = Box::new(move |application, ctx, command, _| {
        reply_of(Ok(handler.handle(application, ctx, command)), answer::of_result)
    });
    Erased { run, check: |_| Ok(()) }
}

pub(super) fn typed<A: 'static, I: DeserializeOwned + 'static, O: Serialize + 'static>(
    handler: impl for<'a> Handler<'a, A, I, O>,
) -> Erased<A> {
    let run: Run<A> = Box::new(move |application, ctx, object, form| {
        reply_of(read(&object).map(|input| handler.handle(application, ctx, input)), move |result| {
            write(&result, form)
        })
    });
    Erased { run, check: |object| read::<I>(object).map(drop) }
}

fn reply_of<'a, O: 'a>(
    running: Result<impl Future<Output = Result<O, Refusal>> + Send + 'a, Refusal>,
    encode: impl FnOnce(O) -> Vec<u8> + Send + 'a,
) -> Executing<'a> {
    Box::pin(async move {
        match running {
            Ok(running) => running.await.map_or_else(Refusal::reply, encode),
            Err(refusal) => refusal.reply(),
        }
    })
}

/// `object` is empty for a command without arguments, whose type is `()` or an empty struct.
fn read<I: DeserializeOwned>(object: &[u8]) -> Result<I, Refusal> {
    if object.is_empty() {
        return Ok(serde_json::from_str("null").or_else(|_| serde_json::from_str("{}"))?);
    }
    serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(object)).map_err(|error| {
        // The caller has not written the text to which the position refers.
        let why = error.inner().to_string();
        Refusal::argument(&error.path().to_string(), why.rsplit_once(" at line ").map_or(&*why, |it| it.0))
    })
}

/// The text that a result is, as in the other languages. No result is `ok`.
fn text_of(result: &dyn Any) -> Option<&str> {
    let text = result.downcast_ref().map(String::as_str).or(result.downcast_ref().copied());
    text.or(result.is::<()>().then_some("ok"))
}

fn write(result: &(impl Serialize + 'static), form: Form) -> Vec<u8> {
    if let Some(text) = text_of(result) {
        return form.text(text.into());
    }
    let stored = serde_json::to_vec(result).and_then(|text| json::canonical(&text));
    stored.unwrap_or_else(|error| panic!("the result cannot be written as JSON: {error}"))
}
