#include "control/serve/repository.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <filesystem>
#include <iterator>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "core/base/limits.h"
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

// The names and numbers within `version_policy { ... }` of a config.pbtxt. Nothing: it has none. Empty: it is not closed.
std::optional<std::vector<std::string>> version_policy_words(std::string_view text) {
  std::optional<std::vector<std::string>> words;
  std::string word;
  int depth = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_') {
      word += c;
      continue;
    }
    if (words && !word.empty()) words->push_back(word);
    if (depth == 0 && word == "version_policy") words.emplace();
    word.clear();
    if (c == '#' || c == '"') i = std::min(text.find(c == '#' ? '\n' : '"', i + 1), text.size());
    if (c == '{') ++depth;
    if (c == '}' && --depth == 0 && words) return words;
  }
  if (words) words->clear();
  return words;
}

// Removes the versions of one model that Triton's `version_policy` excludes.
Status apply_version_policy(const std::string& pbtxt, std::vector<RepositoryEntry>& versions) {
  TIDELINE_TRY(const std::string text, read_file(pbtxt, limits::kYamlFileBytesMax));
  const auto words = version_policy_words(text);
  if (!words) return {};
  const std::string kind = words->empty() ? "" : words->front();
  if (kind == "all") return {};
  std::set<std::uint64_t> numbers;
  for (const std::string& word : *words)
    if (std::uint64_t number = 0; std::from_chars(word.data(), word.data() + word.size(), number).ec == std::errc())
      numbers.insert(number);
  if (kind == "latest" && numbers.empty()) numbers = {1};
  std::vector<RepositoryEntry> kept;
  std::ranges::sort(versions, std::greater(), &RepositoryEntry::version);
  for (const RepositoryEntry& entry : versions)
    if (kind == "specific" ? numbers.contains(entry.version)
                           : kind == "latest" && numbers.size() == 1 && kept.size() < *numbers.begin() && !entry.error)
      kept.push_back(entry);
  if (kept.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the `version_policy` of {} selects no version", printable(pbtxt, 400))};
  versions = std::move(kept);
  return {};
}

void add_model_folder(const fs::path& folder, Repository& repository) {
  const std::string name = folder.filename().string();
  const Result<Paths> paths = list_visible(folder);
  if (!paths) return repository.notes.push_back(paths.error().message);
  std::vector<RepositoryEntry> versions;
  for (const fs::path& path : *paths)
    if (const auto version = version_of(path)) {
      versions.push_back({.name = name, .version = *version});
      use_folder(versions.back(), path);
    }
  if (versions.empty() && !models_among(*paths).empty()) {
    versions.push_back({.name = name});
    use_folder(versions.back(), folder);
  }
  if (const std::string pbtxt = path_named(*paths, "config.pbtxt"); !pbtxt.empty()) {
    repository.notes.push_back(fmt::format(
        "{} is not read, except for `version_policy`: tensors are those of the ONNX file, and requests are not batched",
        printable(pbtxt, 400)));
    if (const Status applied = apply_version_policy(pbtxt, versions); !applied)
      for (RepositoryEntry& entry : versions) entry.error = entry.error.value_or(applied.error());
  }
  std::ranges::move(versions, std::back_inserter(repository.entries));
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
