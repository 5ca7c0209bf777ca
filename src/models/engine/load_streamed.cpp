#include "models/engine/load_streamed.h"

#include <fmt/format.h>

#include "core/platform/memory_ceiling.h"
#include "core/platform/temp_folder.h"
#include "models/engine/engine_rules.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

Result<std::unique_ptr<Session>> load_from_memory(Engine& engine, const ByteSource& source, const SessionOptions& options) {
  if (source.size() > limits::kModelFileBytesMax)
    return Error{ErrorCode::kUnsupported, fmt::format("the segment has {}, but OpenVINO, binary layers and lookup "
                                                      "layers are limited to 2 GB: place fewer blocks here",
                                                      format_bytes(source.size()))};
  // The bytes, their parsed form and the engine's tensors.
  if (!fits_memory_ceiling(3 * source.size())) return stopped_error(Watchdog::Reason::kMemory, "loading");
  TIDELINE_TRY(const std::uint64_t offset, onnx_offset(source));
  TIDELINE_TRY(const std::string bytes, source.read());
  return offset > 0 ? engine.load(bytes, options) : engine.load_onnx(bytes, options);
}

}  // namespace

Result<std::unique_ptr<Session>> Engine::load_file(const std::string& path, const SessionOptions& options) {
  TIDELINE_TRY(const ByteSource file, ByteSource::open(path, limits::kSegmentBytesMax));
  return load_from_memory(*this, file, options);
}

Result<std::unique_ptr<Session>> load_streamed(Engine& engine, const ByteSource& bytes, const SessionOptions& options) {
  if (bytes.size() >= kMappedBytesMin) {
    const auto folder = TempFolder::make("tideline-weights", large_files_folder());
    const std::string path = folder ? folder->path() + "/segment" : "";
    const Status written = folder ? bytes.write(path) : Status(folder.error());
    if (written) return engine.load_file(path, options);
    if (written.error().code == ErrorCode::kCorrupt) return written.error();
    if (bytes.size() > limits::kModelFileBytesMax)
      return Error{ErrorCode::kOverloaded,
                   fmt::format("{}; set TMPDIR to a folder with {} free", written.error().message, format_bytes(bytes.size()))};
  }
  return load_from_memory(engine, bytes, options);
}

}  // namespace tideline
