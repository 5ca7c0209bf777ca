#include "control/serve/repository.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <iterator>
#include <tuple>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/load/config_lookup.h"

namespace tideline::serve {
namespace {

namespace fs = std::filesystem;
using Paths = std::vector<fs::path>;

bool is_directory_path(const fs::path& path) {
  std::error_code ignored;
  return fs::is_directory(path, ignored);
}

Result<Paths> list_visible(const fs::path& folder) {
  Paths paths;
  std::error_code failure;
  for (fs::directory_iterator entry(folder, failure), end; !failure && entry != end; entry.increment(failure))
    if (!entry->path().filename().string().starts_with('.')) paths.push_back(entry->path());
  if (failure)
    return Error{ErrorCode::kNotFound,
                 fmt::format("cannot read the folder {}: {}", printable(folder.string(), 400), failure.message())};
  std::ranges::sort(paths);
  return paths;
}

Paths models_among(const Paths& paths) {
  Paths models;
  std::ranges::copy_if(paths, std::back_inserter(models), [](const fs::path& path) { return path.extension() == ".onnx"; });
  return models;
}

// Empty: there is none.
std::string path_named(const Paths& paths, const std::string& name) {
  const auto found = std::ranges::find_if(paths, [&](const fs::path& path) { return path.filename() == name; });
  return found == paths.end() ? "" : found->string();
}

// Sets the model, and the sample that is among its `siblings`.
void use_model(RepositoryEntry& entry, const fs::path& model, const Paths& siblings) {
  const std::string stem = model.stem().string();
  entry.model = (is_directory_path(model) ? model / "model.onnx" : model).string();
  const std::string sample = stem + ".sample";
  for (const fs::path& path : siblings)
    if (path.extension() != ".onnx" && (path.filename() == sample || path.stem() == sample)) entry.sample = path.string();
}

// Of a folder that holds one version.
void use_folder(RepositoryEntry& entry, const fs::path& folder) {
  const Result<Paths> paths = list_visible(folder);
  if (!paths) {
    entry.error = paths.error();
    return;
  }
  const Paths models = models_among(*paths);
  const std::string usual = path_named(models, "model.onnx");
  if (!usual.empty() || models.size() == 1) return use_model(entry, usual.empty() ? models[0] : fs::path(usual), *paths);
  entry.error = Error{ErrorCode::kNotFound, fmt::format("{} has no model.onnx, and {} other .onnx files",
                                                        printable(folder.string(), 400), models.size())};
}

std::optional<std::uint64_t> version_of(const fs::path& path) {
  const std::string name = path.filename().string();
  std::uint64_t version = 0;
  std::from_chars(name.data(), name.data() + name.size(), version);
  if (std::to_string(version) != name || !is_directory_path(path)) return std::nullopt;
  return version;
}

void add_model_folder(const fs::path& folder, Repository& repository) {
  const std::string name = folder.filename().string();
  const Result<Paths> paths = list_visible(folder);
  if (!paths) return repository.notes.push_back(paths.error().message);
  const std::size_t before = repository.entries.size();
  for (const fs::path& path : *paths)
    if (const auto version = version_of(path)) {
      repository.entries.push_back({.name = name, .version = *version});
      use_folder(repository.entries.back(), path);
    }
  if (repository.entries.size() == before && !models_among(*paths).empty()) {
    repository.entries.push_back({.name = name});
    use_folder(repository.entries.back(), folder);
  }
  if (const std::string pbtxt = path_named(*paths, "config.pbtxt"); !pbtxt.empty())
    repository.notes.push_back(
        fmt::format("{} is not read: tensors are those of the ONNX file, all versions are served, and "
                    "requests are not batched",
                    printable(pbtxt, 400)));
}

}  // namespace

Result<Repository> scan_repository(const std::string& folder, bool has_cluster) {
  std::error_code ignored;
  const fs::path given(folder);
  const bool is_file = fs::is_regular_file(given, ignored);
  TIDELINE_TRY(Paths paths, list_visible(!is_file ? given : given.has_parent_path() ? given.parent_path() : "."));
  Repository repository;
  std::vector<RepositoryEntry>& entries = repository.entries;
  const Paths models = is_file ? Paths{given} : models_among(paths);
  for (const fs::path& model : models) {
    entries.push_back({.name = model.stem().string()});
    use_model(entries.back(), model, paths);
  }
  if (is_file) paths.clear();
  for (const fs::path& path : paths)
    if (path.extension() != ".onnx" && is_directory_path(path)) add_model_folder(path, repository);
  for (RepositoryEntry& entry : entries) {
    if (entry.error) continue;
    ConfigLookup found = is_file ? find_config(entry.model) : find_repository_config(folder, entry.model);
    entry.config = std::move(found.file);
    if (found.noise) continue;
    if (has_cluster)
      entry.error = found.noise.error();
    else
      repository.notes.push_back(found.noise.error().message);
  }
  if (const std::string config = path_named(paths, "model.yaml");
      !config.empty() && std::ranges::find(entries, config, &RepositoryEntry::config) == entries.end())
    repository.notes.push_back(fmt::format("{} is not used: name it NAME.yaml, after its model", printable(config, 400)));
  if (entries.empty())
    return Error{ErrorCode::kNotFound, fmt::format("the folder {} has no model: expected NAME.onnx or NAME/VERSION/model.onnx",
                                                   printable(folder, 400))};
  const auto key = [](const RepositoryEntry& entry) { return std::tie(entry.name, entry.version); };
  std::ranges::stable_sort(entries, {}, key);
  for (std::size_t i = entries.size() - 1; i > 0; --i) {
    if (key(entries[i - 1]) != key(entries[i])) continue;
    entries[i - 1].error =
        Error{ErrorCode::kInvalidArgument,
              fmt::format("both {0}.onnx and the folder {0} have version 1: remove one", printable(entries[i].name))};
    entries.erase(entries.begin() + static_cast<std::ptrdiff_t>(i));
  }
  return repository;
}

}  // namespace tideline::serve
