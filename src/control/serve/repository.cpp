#include "control/serve/repository.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <iterator>
#include <map>
#include <tuple>

#include <fmt/format.h>

#include "control/serve/triton_config.h"
#include "core/base/text.h"
#include "core/platform/files.h"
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

// Without a stated backend, Triton takes the first that finds its usual file, and tries some before ONNX Runtime.
Status check_no_other_backend(const fs::path& version) {
  std::error_code ignored;
  std::vector<const char*> files{"model.savedmodel", "model.graphdef", "model.plan"};
  if (!fs::exists(version / "model.onnx", ignored)) files.insert(files.end(), {"model.xml", "model.pt", "model.py"});
  for (const char* file : files)
    if (fs::exists(version / file, ignored))
      return Error{ErrorCode::kUnsupported,
                   fmt::format("Triton would run {}, and only ONNX models are served: remove it, or write "
                               "`backend: \"onnxruntime\"` in config.pbtxt",
                               printable((version / file).string(), 400))};
  return {};
}

// Of a folder that holds one version, whose file config.pbtxt names.
Status use_named_file(RepositoryEntry& entry, const fs::path& folder, const std::string& file, const fs::path& repository) {
  TIDELINE_TRY(const Paths paths, list_visible(folder));
  const std::string model = path_named(paths, file), usual = path_named(paths, "model.onnx");
  if (model.empty())
    return Error{ErrorCode::kNotFound, fmt::format("{} has no {}: name the model with `default_model_filename` in config.pbtxt",
                                                   printable(folder.string(), 400), printable(file))};
  use_model(entry, model, paths);
  if (usual.empty() || usual == model || !find_repository_config(repository.string(), entry.model).file.empty()) return {};
  // The model would silently lose its preprocessing and its noise.
  if (const std::string config = find_repository_config(repository.string(), usual).file; !config.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("config.pbtxt names {}, but {} belongs to the model.onnx beside it: remove that model, or write {}",
                             printable(file), printable(config, 400),
                             printable(fs::path(model).replace_extension(".yaml").string(), 400))};
  return {};
}

using VersionFolders = std::map<std::uint64_t, fs::path, std::greater<>>;

// Also removes the versions that its policy excludes, unless it fails.
Result<TritonConfig> apply_triton_config(const std::string& pbtxt, const std::string& name, VersionFolders& versions) {
  TIDELINE_TRY(const std::string text, read_file(pbtxt, kTritonConfigBytesMax));
  TIDELINE_TRY(TritonConfig config, parse_triton_config(text));
  if (!config.name.empty() && config.name != name)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("`name` is '{}', but the folder is '{}'", printable(config.name), printable(name))};
  VersionFolders kept;
  for (const auto& version : versions)
    if (kept.size() < config.latest && (!config.specific || config.specific->contains(static_cast<std::int64_t>(version.first))))
      kept.insert(version);
  if (kept.empty() && !versions.empty()) return Error{ErrorCode::kInvalidArgument, "`version_policy` selects no version"};
  versions = std::move(kept);
  return config;
}

void add_model_folder(const fs::path& folder, Repository& repository) {
  const std::string name = folder.filename().string();
  const Result<Paths> paths = list_visible(folder);
  if (!paths) return repository.notes.push_back(paths.error().message);
  VersionFolders versions;
  for (const fs::path& path : *paths)
    if (const auto version = version_of(path)) versions[*version] = path;
  if (versions.empty() && !models_among(*paths).empty()) versions[1] = folder;
  std::optional<TritonConfig> config;
  Status readable;
  if (const std::string pbtxt = path_named(*paths, "config.pbtxt"); !pbtxt.empty()) {
    if (Result<TritonConfig> applied = apply_triton_config(pbtxt, name, versions)) {
      config = std::move(*applied);
    } else {
      readable = with_context(applied.error(), printable(pbtxt, 400));
      // An ensemble has no files, and is listed with its reason too.
      if (versions.empty()) versions[1] = folder;
    }
  }
  for (const auto& [version, path] : versions) {
    RepositoryEntry& entry = repository.entries.emplace_back(RepositoryEntry{.name = name, .version = version});
    Status usable = readable;
    const bool is_onnx = config && (config->states_backend || config->model_file != "model.onnx");
    if (usable && path != folder && !is_onnx) usable = check_no_other_backend(path);
    if (usable && config) usable = use_named_file(entry, path, config->model_file, folder.parent_path());
    if (usable && !config) use_folder(entry, path);
    if (!usable) entry.error = usable.error();
  }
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
