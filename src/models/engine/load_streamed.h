// Loads a package or model of models/model/streamed.h.
#pragma once

#include <memory>

#include "core/platform/byte_source.h"
#include "models/engine/engine.h"

namespace tideline {

// A large one goes through a temporary file that the engine maps, so the session does not depend on the model's files. Without
// room for that file it goes through memory, up to 2 GB.
Result<std::unique_ptr<Session>> load_streamed(Engine& engine, const ByteSource& bytes, const SessionOptions& options);

}  // namespace tideline
