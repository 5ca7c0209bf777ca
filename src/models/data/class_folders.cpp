#include "models/data/class_folders.h"

#include <algorithm>
#include <array>
#include <unordered_map>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/user_folder.h"
#include "models/data/data_error.h"

namespace tideline::train {
namespace {

constexpr std::string_view kPictures = "images:";
constexpr std::size_t kNamesInMessage = 20;

std::string joined(std::span<const std::string> names) {
  std::string text;
  for (std::size_t i = 0; i < std::min(names.size(), kNamesInMessage); ++i)
    text += fmt::format("{}'{}'", i == 0 ? "" : ", ", printable(names[i]));
  if (names.size() > kNamesInMessage) text += fmt::format(" and {} more", names.size() - kNamesInMessage);
  return text;
}

bool is_part_of_data(std::string_view name) {
  constexpr std::array<std::string_view, 10> kParts{"train", "training", "test",       "testing", "val",
                                                    "valid", "validate", "validation", "eval",    "dev"};
  const std::string small = lower_case(name);
  return std::find(kParts.begin(), kParts.end(), small) != kParts.end();
}

}  // namespace

Result<ClassFolders> list_class_folders(const std::string& folder) {
  auto entries = list_user_folder(folder, {.depth = kClassDepthMax, .entries_max = 2 * limits::kTrainPicturesMax});
  if (!entries) return std::move(entries).error();
  ClassFolders found;
  std::vector<std::string> files;
  for (UserEntry& entry : *entries) {
    const bool is_top = entry.name.find('/') == std::string::npos;
    if (entry.is_folder && is_top) {
      found.names.push_back(std::move(entry.name));
    } else if (!entry.is_folder) {
      ++found.files;
      if (is_top)
        found.left_out.push_back({.name = std::move(entry.name), .why = "not in a class folder"});
      else
        files.push_back(std::move(entry.name));
    }
  }
  if (found.names.empty())
    return data_error(fmt::format("'{}' has no folders; one folder of images for each class is expected", printable(folder)));
  PictureFiles picked = pick_pictures(folder, files);
  found.left_out.insert(found.left_out.end(), std::make_move_iterator(picked.left_out.begin()),
                        std::make_move_iterator(picked.left_out.end()));
  // Entries come folder by folder, in the order of the names.
  std::size_t current = 0;
  bool is_direct = false;
  for (std::string& picture : picked.pictures) {
    const std::size_t slash = picture.find('/');
    while (std::string_view(picture).substr(0, slash) != found.names[current]) ++current;
    is_direct = is_direct || picture.find('/', slash + 1) == std::string::npos;
    found.pictures.push_back({std::move(picture), static_cast<std::int32_t>(current)});
  }
  if (!is_direct && std::all_of(found.names.begin(), found.names.end(), is_part_of_data))
    return data_error(fmt::format("the folders of '{}' are {}: splits of a data set, not classes; name one of them: images:{}/{}",
                                  printable(folder), joined(found.names), printable(folder), printable(found.names.front())));
  if (found.pictures.size() > limits::kTrainPicturesMax)
    return data_error(fmt::format("'{}' has {} images; at most {} are read", printable(folder), found.pictures.size(),
                                  limits::kTrainPicturesMax));
  return found;
}

Result<std::vector<std::string>> class_names(const std::string& where) {
  std::vector<std::string> names;
  if (!where.starts_with(kPictures)) return names;
  auto entries = list_user_folder(where.substr(kPictures.size()), {.depth = 1, .entries_max = limits::kTrainPicturesMax});
  if (!entries) return std::move(entries).error();
  for (UserEntry& entry : *entries)
    if (entry.is_folder) names.push_back(std::move(entry.name));
  return names;
}

Result<std::vector<std::int32_t>> number_classes(std::span<const std::string> names, std::span<const std::string> classes,
                                                 std::string_view whose) {
  std::unordered_map<std::string_view, std::int32_t> numbers;
  std::vector<std::string> twice;
  for (std::size_t i = 0; i < classes.size(); ++i)
    if (!numbers.emplace(classes[i], static_cast<std::int32_t>(i)).second) twice.push_back(classes[i]);
  std::vector<std::int32_t> places;
  std::vector<std::string> unknown;
  for (const std::string& name : names) {
    if (std::find(twice.begin(), twice.end(), name) != twice.end())
      return data_error(
          fmt::format("{} have the class '{}' twice, so the folder of that name has no number: give each its own name", whose,
                      printable(name)));
    const auto found = numbers.find(name);
    if (found == numbers.end())
      unknown.push_back(name);
    else
      places.push_back(found->second);
  }
  if (!unknown.empty())
    return data_error(fmt::format("the class folder{} {} {} none of {}: {}", unknown.size() == 1 ? "" : "s", joined(unknown),
                                  unknown.size() == 1 ? "is" : "are", whose, joined(classes)));
  return places;
}

Result<std::vector<std::string>> classes_by_labels(std::span<const std::string> names, std::span<const std::string> labels,
                                                   std::vector<std::string>& notes) {
  const bool is_related = std::any_of(names.begin(), names.end(), [&](const std::string& name) {
    return std::find(labels.begin(), labels.end(), name) != labels.end();
  });
  if (!is_related && names.size() == labels.size()) {
    notes.push_back(fmt::format("no class folder is named after a label, so they are numbered in the order of their names: {}",
                                joined(names)));
    return std::vector<std::string>(names.begin(), names.end());
  }
  TIDELINE_TRY([[maybe_unused]] const auto places, number_classes(names, labels, "the labels"));
  return std::vector<std::string>(labels.begin(), labels.end());
}

std::string order_note(std::span<const std::string> names) {
  if (!std::all_of(names.begin(), names.end(), is_digits)) return {};
  const auto is_less = [](const std::string& a, const std::string& b) {
    const std::string_view x = std::string_view(a).substr(std::min(a.find_first_not_of('0'), a.size()));
    const std::string_view y = std::string_view(b).substr(std::min(b.find_first_not_of('0'), b.size()));
    return x.size() != y.size() ? x.size() < y.size() : x < y;
  };
  if (std::is_sorted(names.begin(), names.end(), is_less)) return {};
  return fmt::format(
      "the class folders have numeric names and are sorted as text, as in PyTorch: {} are classes 0, 1, 2, ..; give a list of "
      "classes for another order",
      joined(names));
}

}  // namespace tideline::train
