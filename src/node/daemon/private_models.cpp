#include "node/daemon/private_models.h"

#include <filesystem>
#include <vector>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/platform/files.h"
#include "node/daemon/private_memory.h"

namespace tideline {
namespace {

// Several when an interrupted copy lies beside the file.
std::vector<std::string> weights_files_of(const std::string& folder, const Sha256& id) {
  namespace fs = std::filesystem;
  std::vector<std::string> paths;
  std::error_code error;
  for (auto it = fs::directory_iterator(folder, error); !error && it != fs::directory_iterator(); it.increment(error)) {
    const auto header = peek_private_file(it->path().string());
    if (header && header->kind == PrivateFileKind::kWeights && header->id == id) paths.push_back(it->path().string());
  }
  return paths;
}

}  // namespace

Result<std::shared_ptr<const ServedModel>> PrivateModels::load(std::string_view weights_file) const {
  const auto served = std::make_shared<ServedModel>();
  TIDELINE_TRY(served->memory, reserve_private(memory_, weights_file.size()));
  TIDELINE_TRY(served->model, decode_weights_file(weights_file));
  served->circuit_hash = twoparty::circuit_hash(served->model.circuit);
  served->cost = twoparty::cost_of(served->model.circuit);
  return std::shared_ptr<const ServedModel>(served);
}

Result<std::shared_ptr<const ServedModel>> PrivateModels::find(const Sha256& id) {
  const std::string name = id.hex().substr(0, 12);
  const std::vector<std::string> paths = folder_.empty() ? std::vector<std::string>() : weights_files_of(folder_, id);
  if (paths.empty())
    return Error{ErrorCode::kNotFound,
                 fmt::format("the weights of model {} are not installed: the weights file that was written together with "
                             "this public file must be readable in the folder of `tideline node --private-models`",
                             name)};
  const MutexLock lock(mutex_);
  std::erase_if(loaded_, [](const auto& entry) { return entry.second.expired(); });
  if (auto known = loaded_[id].lock()) return known;
  for (const std::string& path : paths) {
    std::error_code error;
    const Bytes size = std::filesystem::file_size(path, error);
    TIDELINE_TRY(const auto reading, reserve_private(memory_, error ? 0 : size));
    const auto bytes = read_file(path, kWeightsFileBytesMax);
    auto served = bytes ? load(*bytes) : bytes.error();
    if (served) loaded_[id] = *served;
    if (served || served.error().code == ErrorCode::kOverloaded) return served;
    log(LogLevel::kWarning, fmt::format("{}: {}", path, served.error().message));
  }
  return Error{ErrorCode::kCorrupt, fmt::format("the weights file of model {} cannot be used; see the node's log", name)};
}

}  // namespace tideline
