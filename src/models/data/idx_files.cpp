#include "models/data/idx_files.h"

#include <filesystem>
#include <optional>
#include <utility>

#include <fmt/format.h>

namespace tideline::train {
namespace {

// What follows the prefix. Some programs that unpack the original files make a dot of the second dash.
std::vector<std::string> idx_endings(IdxPart part) {
  if (part == IdxPart::kImages) return {"-images-idx3-ubyte", "-images.idx3-ubyte", "_images_idx3_ubyte", "-images.idx3.ubyte"};
  return {"-labels-idx1-ubyte", "-labels.idx1-ubyte", "_labels_idx1_ubyte", "-labels.idx1.ubyte", "-labels-idx2-int"};
}

// Kannada-MNIST.
std::string kannada_path(const std::string& start, IdxPart part) {
  const std::string stem = std::filesystem::path(start).filename().string();
  const bool is_images = part == IdxPart::kImages;
  return fmt::format("{}{}_{}-idx{}-ubyte", start.substr(0, start.size() - stem.size()), is_images ? 'X' : 'y', stem,
                     is_images ? 3 : 1);
}

std::vector<std::string> paths_of_prefix(const std::string& start, IdxPart part) {
  const std::string stem = std::filesystem::path(start).filename().string();
  const std::vector<std::string> endings = idx_endings(part);
  std::vector<std::string> paths;
  for (const std::string& ending : endings) {
    paths.push_back(start + ending);
    paths.push_back(start + ending + ".gz");
  }
  // An archive that was unpacked into a folder of its own name.
  for (const std::string& outer : endings)
    for (const std::string& inner : endings) paths.push_back(fmt::format("{}{}/{}{}", start, outer, stem, inner));
  paths.push_back(kannada_path(start, part));
  paths.push_back(paths.back() + ".gz");
  return paths;
}

// A file's whole name, taken apart.
struct NamedIdxFile {
  std::vector<std::string> prefixes;
  std::string same_spelling;  // the path of the wanted part, without ".gz"
};

std::optional<NamedIdxFile> named_idx_file(const std::string& path, IdxPart wanted) {
  const std::string name = std::filesystem::path(path).filename().string();
  const std::string folder = path.substr(0, path.size() - name.size());
  const std::vector<std::string> wanted_endings = idx_endings(wanted);
  for (const IdxPart part : {IdxPart::kImages, IdxPart::kLabels}) {
    const std::vector<std::string> endings = idx_endings(part);
    for (std::size_t i = 0; i < endings.size(); ++i) {
      if (!name.ends_with(endings[i])) continue;
      const std::string stem = name.substr(0, name.size() - endings[i].size());
      NamedIdxFile file{.prefixes = {folder + stem}, .same_spelling = folder + stem + wanted_endings[i % wanted_endings.size()]};
      for (const std::string& outer : endings)
        if (std::filesystem::path(path).parent_path().filename() == stem + outer)
          file.prefixes.push_back(folder.substr(0, folder.rfind(outer)));
      return file;
    }
    const std::size_t ending = name.rfind("-idx");
    if (ending == std::string::npos || ending < 2) continue;
    const std::string prefix = folder + name.substr(2, ending - 2);
    if (kannada_path(prefix, part) == path)
      return NamedIdxFile{.prefixes = {prefix}, .same_spelling = kannada_path(prefix, wanted)};
  }
  return std::nullopt;
}

}  // namespace

std::vector<std::string> idx_paths(const std::string& prefix, IdxPart part) {
  const bool is_packed = prefix.ends_with(".gz");
  const auto file = named_idx_file(prefix.substr(0, prefix.size() - (is_packed ? 3 : 0)), part);
  if (!file) return paths_of_prefix(prefix, part);
  // The file that was named comes first, and so does its partner of the same spelling.
  std::vector<std::string> paths{file->same_spelling, file->same_spelling + ".gz"};
  if (is_packed) std::swap(paths[0], paths[1]);
  for (const std::string& start : file->prefixes)
    for (std::string& path : paths_of_prefix(start, part))
      if (path != paths[0] && path != paths[1]) paths.push_back(std::move(path));
  return paths;
}

}  // namespace tideline::train
