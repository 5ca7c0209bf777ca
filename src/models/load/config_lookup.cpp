#include "models/load/config_lookup.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/first_release.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/hub/client.h"
#include "models/input/picture_files.h"
#include "models/load/image_folder.h"
#include "models/noise/noise_switch.h"

namespace tideline {
namespace {

constexpr int kFoldersAboveMax = 6;

enum class StatedNoise : std::uint8_t { kNothing, kOn, kOff };

StatedNoise stated_noise(const std::string& config) {
  const auto text = read_file(config, limits::kYamlFileBytesMax);
  if (!text) return StatedNoise::kNothing;
  if (const auto root = parse_first_yaml(*text, config))
    if (auto map = root->map()) {
      const YamlNode noise = map->optional("noise");
      if (!noise.present()) return has_unread_noise(*text) ? StatedNoise::kOn : StatedNoise::kNothing;
      return is_noise_off(noise) ? StatedNoise::kOff : StatedNoise::kOn;
    }
  // The keys of a file with a syntax error are unknown.
  return text->find("noise") != std::string::npos ? StatedNoise::kOn : StatedNoise::kNothing;
}

bool is_present(const std::filesystem::path& path) {
  std::error_code ignored;
  return std::filesystem::exists(std::filesystem::symlink_status(path, ignored));
}

bool is_version_folder(const std::filesystem::path& folder) { return is_digits(folder.filename().string()); }

// Also as people name them, such as v2, version_2 or 1.1, which `serve` does not take for versions.
bool names_a_version(const std::filesystem::path& folder) {
  const std::string name = folder.filename().string();
  const std::size_t first = name.starts_with("version_") ? 8 : name.starts_with('v') || name.starts_with('V') ? 1 : 0;
  return name.size() > first && name[first] != '.' && name.find_first_not_of("0123456789.", first) == std::string::npos;
}

std::vector<std::filesystem::path> visible_entries(const std::filesystem::path& folder) {
  std::vector<std::filesystem::path> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder.empty() ? "." : folder, error), end; !error && entry != end;
       entry.increment(error))
    if (!entry->path().filename().string().starts_with('.')) paths.push_back(folder / entry->path().filename());
  std::ranges::sort(paths);
  return paths;
}

std::vector<std::filesystem::path> models_in(const std::filesystem::path& folder) {
  std::vector<std::filesystem::path> models = visible_entries(folder);
  std::erase_if(models, [](const std::filesystem::path& path) { return path.extension() != ".onnx"; });
  return models;
}

bool lacks_own_yaml(std::filesystem::path model) { return !is_present(model.replace_extension(".yaml")); }

// The model that uses the folder's model.yaml; empty: none does.
std::filesystem::path owner_of_model_yaml(const std::filesystem::path& folder) {
  if (is_present(folder / "model.onnx")) return folder / "model.onnx";
  const std::vector<std::filesystem::path> models = models_in(folder);
  return models.size() == 1 && lacks_own_yaml(models[0]) ? models[0] : std::filesystem::path();
}

// `init` writes the config of hf:OWNER/NAME to the current folder, as if the model were ./NAME.onnx. Returns that path for a file
// of the hub's cache; empty for any other, and if there is such a model.
std::filesystem::path local_name(const std::string& model) {
  const std::string cache = hub::user_cache_folder() + "/tideline/hub/";
  if (!model.starts_with(cache)) return {};
  const std::vector<std::string> parts = split(model.substr(cache.size()), '/');
  return parts.size() < 2 || is_present(parts[1] + ".onnx") ? "" : parts[1] + ".onnx";
}

// The files that exist and could be meant as the config of a model, the nearest first.
class ConfigCandidates {
 public:
  // `repository`: empty if it is not known.
  ConfigCandidates(const std::filesystem::path& model, const std::filesystem::path& repository) {
    add_near(model, repository);
    if (const auto local = local_name(model); !local.empty())
      add(local.stem(), input_config_beside(local).empty() ? Use::kNever : Use::kAlways);
    add_above(model);
    if (config(true).empty()) add_originals(model);
  }

  std::string config(bool is_in_repository) const {
    const auto is_used = [&](const Candidate& file) {
      return file.use == Use::kAlways || (is_in_repository && file.use == Use::kInRepository);
    };
    const auto found = std::ranges::find_if(files_, is_used);
    return found == files_.end() ? "" : found->path;
  }

  // The nearest file that says anything about noise, and what.
  std::pair<std::string, StatedNoise> nearest_statement() const {
    for (const Candidate& file : files_) {
      const StatedNoise noise = stated_noise(file.path);
      if (noise == StatedNoise::kOn || (noise == StatedNoise::kOff && file.use != Use::kDistant)) return {file.path, noise};
    }
    return {"", StatedNoise::kNothing};
  }

 private:
  // kDistant: a file of another version or of a folder above, whose `noise: off` does not count.
  enum class Use : std::uint8_t { kAlways, kInRepository, kNever, kDistant };
  struct Candidate {
    std::string path;
    Use use = Use::kNever;
  };

  // Without add_originals().
  explicit ConfigCandidates(const std::filesystem::path& model) {
    add_near(model, {});
    add_above(model);
  }

  // `name` has no extension.
  void add(const std::filesystem::path& name, Use use) {
    if (std::string file = name.string() + ".yaml"; is_present(file)) files_.push_back({std::move(file), use});
    if (std::string file = name.string() + ".yml"; is_present(file))
      files_.push_back({std::move(file), std::max(use, Use::kNever)});
  }

  void add_folder(const std::filesystem::path& folder, const std::string& stem, const std::string& name, Use use) {
    for (const std::string& file : {std::string("model"), stem, name}) add(folder / file, use);
  }

  void add_near(std::filesystem::path model, const std::filesystem::path& repository) {
    const std::string stem = model.stem().string();
    add(model.parent_path() / stem, Use::kAlways);
    // The other files belong to model.onnx. `train` writes its weights a second time, as trained.onnx.
    if (stem != "model" && stem != "trained" && is_present(model.parent_path() / "model.onnx")) return;
    // NAME.onnx may be a folder that holds model.onnx and its weights.
    if (model.parent_path().extension() == ".onnx") {
      add_folder(model.parent_path(), stem, model.parent_path().stem().string(), Use::kNever);
      // There, `serve` reads only the files beside the folder.
      for (Candidate& inside : files_) inside.use = inside.use == Use::kAlways && repository.empty() ? Use::kAlways : Use::kNever;
      model = model.parent_path();
      add(model.parent_path() / model.stem(), Use::kInRepository);
    }
    add_layout(model, repository);
  }

  // Exports lie in subfolders, such as onnx/int8 or weights. A model.yaml at the top of a repository applies to no folder, but is
  // easily taken for a default.
  void add_above(const std::filesystem::path& model) {
    const bool has_config = !config(true).empty();
    // A file of another model counts only for a variant without a config, such as onnx/model_int8.onnx below model.onnx.
    const auto is_meant = [&](const std::filesystem::path& owner) {
      return owner.empty() || !is_present(owner) || (!has_config && model.stem().string().starts_with(owner.stem().string()));
    };
    std::filesystem::path folder = model.parent_path();
    for (int level = 0; level < kFoldersAboveMax && folder.has_relative_path() && folder.filename() != ".."; ++level) {
      const std::filesystem::path name = folder.filename();
      folder = folder.parent_path();
      // A folder is listed only if it has such a file.
      if ((is_present(folder / "model.yaml") || is_present(folder / "model.yml")) && is_meant(owner_of_model_yaml(folder)) &&
          !(has_config && std::ranges::any_of(models_in(folder), lacks_own_yaml)))
        add(folder / "model", Use::kDistant);
      for (const std::filesystem::path& stem : {model.stem(), name, folder.filename()})
        if (!stem.empty() && stem != "model" && is_meant(folder / (stem.string() + ".onnx"))) add(folder / stem, Use::kDistant);
    }
  }

  // A model without a config may be derived from one beside or above it: faces_int8.onnx from faces.onnx, or v2/onnx/model.onnx
  // from that of v1.
  void add_originals(const std::filesystem::path& model) {
    const std::string stem = model.stem().string();
    const std::filesystem::path folder = model.parent_path();
    for (std::size_t end = stem.find_first_of("_-. ", 1); end != std::string::npos; end = stem.find_first_of("_-. ", end + 1)) {
      const ConfigCandidates original(folder / (stem.substr(0, end) + ".onnx"));
      for (const Candidate& file : original.files_) files_.push_back({file.path, Use::kDistant});
    }
    if (const std::filesystem::path above = folder.parent_path(); names_a_version(above))
      for (const std::filesystem::path& version : visible_entries(above.parent_path()))
        for (const std::filesystem::path& place : {version, version / folder.filename()})
          if (names_a_version(version)) add_folder(place, stem, above.parent_path().filename().string(), Use::kDistant);
  }

  void add_layout(const std::filesystem::path& model, const std::filesystem::path& repository) {
    const std::string stem = model.stem().string();
    const std::filesystem::path own = model.parent_path();
    const auto is_repository = [&](const std::filesystem::path& folder) {
      return !repository.empty() && folder / "" == repository / "";
    };
    const bool is_version = !is_repository(own) && is_version_folder(own) && !is_repository(own.parent_path());
    const std::filesystem::path folder = is_version ? own.parent_path() : own;
    const std::string name = folder.filename().string();
    add(own / "model", owner_of_model_yaml(own) == model ? Use::kInRepository : Use::kNever);
    const Use of_folder = is_repository(own) ? Use::kNever : Use::kInRepository;
    add(folder / "model", of_folder);
    add(folder / name, of_folder);
    if (!name.empty() && !is_present(folder.string() + ".onnx")) add(folder, of_folder);
    add_folder(folder, stem, name, Use::kNever);
    add_folder(own, stem, name, Use::kNever);
    if (!names_a_version(own) || is_repository(own) || is_repository(own.parent_path())) return;
    // A new version must not silently lose the noise of another one.
    for (const std::filesystem::path& version : visible_entries(own.parent_path()))
      if (names_a_version(version)) add_folder(version, stem, own.parent_path().filename().string(), Use::kDistant);
  }

  std::vector<Candidate> files_;
};

// `used`: empty if the model runs without a config.
Status check_candidates(const ConfigCandidates& candidates, const std::string& model, const std::string& used) {
  if (!used.empty() && stated_noise(used) != StatedNoise::kNothing) return {};
  auto [file, noise] = candidates.nearest_statement();
  // The model may be a link, or its path may not name its folders.
  std::error_code error;
  if (const auto target = std::filesystem::canonical(model, error); noise == StatedNoise::kNothing && !error)
    std::tie(file, noise) = ConfigCandidates(target, {}).nearest_statement();
  if (noise != StatedNoise::kOn) return {};
  const std::string other = used.empty() ? candidates.config(false) : used;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("no noise is added: {} has a `noise` section, but is not the model's config; {}", printable(file, 400),
                           other.empty() || other == file
                               ? "give it, or another model.yaml with `noise: off` to run without noise"
                               : fmt::format("copy the section to {}, or write `noise: off` there", printable(other, 400)))};
}

}  // namespace

ConfigLookup find_config(const std::string& model, const std::string& given) {
  if (!given.empty() || model.empty()) return {.file = given, .noise = {}};
  const ConfigCandidates candidates(model, {});
  const std::string file = candidates.config(false);
  return {.file = file, .noise = check_candidates(candidates, model, file)};
}

std::string input_config_beside(const std::string& model) {
  if (model.empty() || model == "-") return "";
  std::string file = std::filesystem::path(model).replace_extension(".yaml").string();
  if (!is_present(file)) return input_config_beside(local_name(model));
  if (const auto text = read_file(file, limits::kYamlFileBytesMax))
    if (const auto root = parse_first_yaml(*text, file)) {
      auto map = root->map();
      if (!map || !map->optional("input").present()) return "";
    }
  return file;
}

std::string first_image(const std::string& input) {
  namespace fs = std::filesystem;
  std::error_code error;
  const bool is_folder = fs::is_directory(input, error);
  if (!is_folder && !fs::is_regular_file(input, error)) return {};  // a pipe is read once
  const fs::path path(input);
  const std::string folder = is_folder ? input : path.has_parent_path() ? path.parent_path().string() : ".";
  std::vector<std::string> names{path.filename().string()};
  if (is_folder) {
    const auto listed = image_candidates(input);
    if (!listed) return {};
    names = *listed;
  }
  const auto is_own_array = [](const std::string& name) { return name.ends_with(".npy") && name.find('/') == std::string::npos; };
  if (std::ranges::any_of(names, is_own_array)) return {};
  const PictureFiles found = pick_pictures(folder, names);
  if (!found.pictures.empty()) return (fs::path(folder) / found.pictures.front()).string();
  // Images in another format count too, so that the decoder names it. Beside other inputs they are illustrations.
  const auto is_other_input = [](const std::string& name) {
    return name.ends_with(".npy") || lower_case(name).ends_with(".wav");
  };
  const auto other = std::ranges::find_if(found.left_out, &LeftOut::is_picture);
  if (other == found.left_out.end() || std::ranges::any_of(names, is_other_input)) return {};
  return (fs::path(folder) / other->name).string();
}

ConfigLookup find_repository_config(const std::string& repository, const std::string& model) {
  const ConfigCandidates candidates(model, repository);
  const std::string file = candidates.config(true);
  return {.file = file, .noise = check_candidates(candidates, model, file)};
}

Status check_noise_is_used(const std::string& model, const std::string& given) {
  if (!given.empty() || model.empty()) return {};
  return check_candidates(ConfigCandidates(model, {}), model, "");
}

bool configures_noise(const std::string& config) { return stated_noise(config) == StatedNoise::kOn; }

}  // namespace tideline
