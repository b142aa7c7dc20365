//! The route of each listed request: `POST /v1/services/{service}/NAME`.

use std::marker::PhantomData;

use http_body_util::Either;
use hyper::body::Incoming;
use hyper::header::ACCEPT;
use schemars::SchemaGenerator;
use serde_json::{Value, json};
use smr_admin::operations::list;
use smr_admin::{Answer, AnyRequest, List, Mode, Request};
use smr_offer_state::Refusal;

use super::backend::{Backend, Opened};
use super::call::Call;
use super::input::{HEAVY, Input, malformed, unfit};
use super::operations::submit;
use super::reply::{JSON, Json, Reply, Response, described_json, typed};
use super::route::Route;
use crate::documents::{ANSWER_TYPE, Error};
use crate::server::Server;

pub(super) fn all() -> Vec<Route<Server>> {
    let mut routes = Routes(Vec::new());
    list(&mut routes);
    routes.0
}

struct Routes(Vec<Route<Server>>);

impl List for Routes {
    fn request<R: Request>(&mut self) {
        let schema = R::json_schema(&mut SchemaGenerator::default()).to_value();
        let summary =
            schema["description"].as_str().and_then(|text| text.split('.').next()).unwrap_or(R::NAME);
        let (line, role, id) = (format!("POST /v1/services/{{service}}/{}", R::NAME), R::ROLE, R::ID);
        self.0.push(match R::MODE {
            Mode::View => Route::new(&line, role, id, summary, answer::<R>),
            Mode::Order => {
                let summary = format!("{summary}; a repeat acts again, whatever its idempotency key is");
                Route::new(&line, role, id, &summary, answer::<R>)
            }
            Mode::Change => Route::new(
                &line,
                role,
                id,
                summary,
                |call: Call, Checked(mut request): Checked<R>| async move {
                    request.note_token(call.token.id);
                    submit(&call, request.work()).await
                },
            ),
        });
    }
}

struct Checked<R>(R);

impl<R: Request> Input for Checked<R> {
    const WEIGHT: u32 = if R::IS_HEAVY { HEAVY } else { 1 };

    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        <Json<R> as Input>::describe(schemas, operation);
    }

    async fn read<B: Backend>(call: &mut Call<B>, body: Incoming) -> Result<Self, Refusal> {
        let Json(request) = Json::<R>::read(call, body).await?;
        // A body that fits the published schema is never called malformed.
        request.check().map_err(|error| match R::HAS_EXACT_SCHEMA {
            true => malformed("body", error),
            false => unfit(error),
        })?;
        Ok(Checked(request))
    }
}

struct Answered<R> {
    media_type: &'static str,
    body: String,
    of: PhantomData<R>,
}

impl<R: Request> Reply for Answered<R> {
    fn describe(schemas: &mut SchemaGenerator, operation: &mut Value) {
        let mut response = described_json("Done", &R::report_schema(schemas));
        response["content"][ANSWER_TYPE] = json!({ "schema": schemas.subschema_for::<Answer>() });
        operation["responses"]["200"] = response;
    }

    fn respond(self) -> Response {
        typed(self.media_type, Either::Left(self.body.into()))
    }
}

async fn answer<R: Request>(call: Call, Checked(request): Checked<R>) -> Result<Answered<R>, Error> {
    let purpose = request.purpose();
    let opened = match request.mode() {
        Mode::View => Server::open(&call, &purpose).await?,
        _ => Opened::for_order(&call, &purpose).await?,
    };
    let answer = opened.administer(R::IS_HEAVY, async move |service| request.run(service).await).await?;
    let mut accepted = call.head.headers.get_all(ACCEPT).iter().filter_map(|types| types.to_str().ok());
    let (media_type, body) = match accepted.any(|types| types.contains(ANSWER_TYPE)) {
        true => (ANSWER_TYPE, json!(answer).to_string()),
        false => (JSON, answer.document),
    };
    Ok(Answered { media_type, body, of: PhantomData })
}
