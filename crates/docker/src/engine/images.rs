//! Gives images to an engine.

use std::time::Duration;

use bollard::body_stream;
use bollard::query_parameters::ImportImageOptions;
use futures_util::{TryStreamExt, stream};

use super::{CALL_MAX, Engine};
use crate::container::ImageId;
use crate::error::EngineError;
use crate::image::Recipe;

/// How long an engine may take to receive and unpack an image. A cut connection ends the call earlier.
const LOAD_MAX: Duration = Duration::from_secs(600);

impl Engine {
    /// Builds an image in the engine, if the engine does not have it yet.
    ///
    /// # Errors
    /// The program is made for another kind of machine, or the engine does not take the image.
    pub async fn image(&self, recipe: &Recipe) -> Result<ImageId, EngineError> {
        if recipe.machine() != self.machine {
            return Err(EngineError::Machine {
                program: recipe.program().to_owned(),
                made_for: recipe.machine(),
                address: self.address.to_string(),
                machine: self.machine.clone(),
            });
        }
        if let Some(image) = self.find_image(recipe).await? {
            return Ok(image);
        }
        let archive = body_stream(stream::iter(recipe.archive()));
        let answers = self.docker.import_image(ImportImageOptions::default(), archive, None);
        let loaded = answers.try_for_each(|_| async { Ok(()) });
        let what = format!("load the image {}", recipe.name());
        self.call(&what, LOAD_MAX, loaded).await?;
        self.find_image(recipe).await?.ok_or_else(|| EngineError::Refused {
            address: self.address.to_string(),
            what,
            why: "it took the image and does not have it".to_owned(),
            code: 0,
        })
    }

    async fn find_image(&self, recipe: &Recipe) -> Result<Option<ImageId>, EngineError> {
        let name = recipe.name();
        let image =
            self.call(&format!("show the image {name}"), CALL_MAX, self.docker.inspect_image(&name)).await;
        let image = match image {
            Err(EngineError::Refused { code: 404, .. }) => return Ok(None),
            image => image?,
        };
        let labels = image.config.and_then(|config| config.labels).unwrap_or_default();
        Ok(image.id.filter(|_| recipe.is_in(labels.iter())).map(ImageId))
    }
}
