//! One route: who may call it, the function that answers, and its part of the OpenAPI document.

use std::pin::Pin;

use hyper::Method;
use hyper::body::Incoming;
use schemars::SchemaGenerator;
use serde_json::Value;
use smr_offer_state::Role;

use super::backend::Backend;
use super::call::Call;
use super::input::Input;
use super::reply::{Reply, Response};
use crate::documents::Error;

type Answering = Pin<Box<dyn Future<Output = Result<Response, Error>> + Send>>;

/// Lists routes: the method and path, the least role, the function, and a summary.
macro_rules! routes {
    ($($line:literal $role:ident $module:ident::$function:ident $summary:literal)+) => {
        vec![$($crate::api::route::Route::new($line, $role, stringify!($function), $summary, $module::$function)),+]
    };
}

pub(super) use routes;

pub(super) struct Route<B> {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) role: Role,
    pub(super) weight: u32,
    pub(super) name: &'static str,
    pub(super) summary: String,
    /// Each adds its fields to the operation object.
    pub(super) describe: [fn(&mut SchemaGenerator, &mut Value); 2],
    pub(super) answer: Box<dyn Fn(Call<B>, Incoming) -> Answering + Send + Sync>,
}

impl<B: Backend> Route<B> {
    /// `line` has the method and the path.
    pub(super) fn new<I, R, F>(
        line: &str,
        role: Role,
        name: &'static str,
        summary: &str,
        function: fn(Call<B>, I) -> F,
    ) -> Route<B>
    where
        I: Input + 'static,
        R: Reply,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let (method, path) = line.split_once(' ').expect("it has both");
        let answer = move |mut call: Call<B>, body| -> Answering {
            Box::pin(async move {
                let input = I::read(&mut call, body).await?;
                Ok(function(call, input).await?.respond())
            })
        };
        let (method, describe) = (method.parse().expect("it is a method"), [I::describe, R::describe]);
        let (path, summary) = (path.to_owned(), summary.to_owned());
        Route { method, path, role, weight: I::WEIGHT, name, summary, describe, answer: Box::new(answer) }
    }
}
