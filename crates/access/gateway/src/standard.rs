//! The standard services of gRPC: health and reflection.

use axum::Router;
use smr_proto::v1::gateway_server::SERVICE_NAME;
use tonic::server::NamedService;
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};
use tonic_reflection::server::Builder;

use crate::budget::SMALL_BYTES_MAX;

/// The names for which the health service answers. The empty one means the whole server.
const CHECKED: [&str; 2] = ["", SERVICE_NAME];

pub(crate) struct Standard {
    pub(crate) routes: Router,
    health: HealthReporter,
}

impl Standard {
    /// An async function is compiled in the crate that uses it. So this one costs no optimised build, as long
    /// as only [`serve`](crate::serve) calls it.
    pub(crate) async fn new() -> Standard {
        let health = HealthReporter::new();
        for name in CHECKED {
            health.set_service_status(name, ServingStatus::Serving).await;
        }
        let checks = HealthServer::new(HealthService::from_health_reporter(health.clone()));
        let v1 = reflection().build_v1().expect("the descriptors are generated");
        let v1alpha = reflection().build_v1alpha().expect("the descriptors are generated");
        let routes = Router::new()
            .route_service(&methods_of(&checks), checks.max_decoding_message_size(SMALL_BYTES_MAX))
            .route_service(&methods_of(&v1), v1.max_decoding_message_size(SMALL_BYTES_MAX))
            .route_service(&methods_of(&v1alpha), v1alpha.max_decoding_message_size(SMALL_BYTES_MAX));
        Standard { routes, health }
    }

    /// Reports to all watchers that the gateway stops, and ends their streams.
    pub(crate) async fn stop(mut self) {
        for name in CHECKED {
            self.health.set_service_status(name, ServingStatus::NotServing).await;
            self.health.clear_service_status(name).await;
        }
    }
}

fn reflection() -> Builder<'static> {
    Builder::configure()
        .register_encoded_file_descriptor_set(smr_proto::GATEWAY_DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

fn methods_of<S: NamedService>(_: &S) -> String {
    format!("/{}/{{method}}", S::NAME)
}
