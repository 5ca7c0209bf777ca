#include "train/data/idx_files.h"

#include <filesystem>
#include <string_view>

#include <fmt/format.h>

namespace tideline::train {
namespace {

// What follows the prefix. Some programs that unpack the original files make a dot of the second dash.
std::vector<std::string> idx_endings(IdxPart part) {
  if (part == IdxPart::kImages) return {"-images-idx3-ubyte", "-images.idx3-ubyte", "_images_idx3_ubyte", "-images.idx3.ubyte"};
  return {"-labels-idx1-ubyte", "-labels.idx1-ubyte", "_labels_idx1_ubyte", "-labels.idx1.ubyte", "-labels-idx2-int"};
}

std::string without_idx_ending(const std::string& prefix) {
  for (const IdxPart part : {IdxPart::kImages, IdxPart::kLabels})
    for (const std::string& ending : idx_endings(part))
      for (const std::string& whole : {ending, ending + ".gz"})
        if (prefix.ends_with(whole)) return prefix.substr(0, prefix.size() - whole.size());
  return prefix;
}

}  // namespace

std::vector<std::string> idx_paths(const std::string& prefix, IdxPart part) {
  const std::string start = without_idx_ending(prefix);
  const std::string stem = std::filesystem::path(start).filename().string();
  const std::string folder = start.substr(0, start.size() - stem.size());
  const std::vector<std::string> endings = idx_endings(part);
  std::vector<std::string> paths;
  for (const std::string& ending : endings) {
    paths.push_back(start + ending);
    paths.push_back(start + ending + ".gz");
  }
  // An archive that was unpacked into a folder of its own name.
  for (const std::string& outer : endings)
    for (const std::string& inner : endings) paths.push_back(fmt::format("{}{}/{}{}", start, outer, stem, inner));
  // Kannada-MNIST.
  const bool is_images = part == IdxPart::kImages;
  for (const std::string_view packed : {"", ".gz"})
    paths.push_back(fmt::format("{}{}_{}-idx{}-ubyte{}", folder, is_images ? 'X' : 'y', stem, is_images ? 3 : 1, packed));
  return paths;
}

}  // namespace tideline::train
