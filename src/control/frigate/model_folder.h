// ModelFolder: the models that Frigate can ask for by file name, and the rules for uploads. Not thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "control/frigate/detector.h"

namespace tideline::frigate {

struct ModelFolder {
  std::string path = {};
  bool allows_uploads = false;
  Bytes upload_bytes_max = 0;
  Bytes folder_bytes_max = 0;  // of all its files, after an upload

  // With the NAME.yaml beside NAME.onnx, if there is one. kInvalidArgument for an unsafe name, kNotFound for an unknown one.
  Result<ModelPaths> find(const std::string& name) const;
  // Checks the model before it writes it, atomically. It never replaces a file: false if the same bytes are there already, as
  // when two detectors upload at once, and an error for other bytes.
  Result<bool> save(const std::string& name, std::string_view bytes, const CancelToken& cancel) const;
};

}  // namespace tideline::frigate
