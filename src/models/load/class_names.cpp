#include "models/load/class_names.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {
namespace {

using Names = std::vector<std::string>;

// How `init` of the releases up to 1.3.0 has introduced a list.
constexpr std::string_view kCopiedFromMetadata = " in the file.\n  labels: [";
constexpr std::string_view kCopiedFromHub = "# sure: config.json beside the model.\n  labels: [";

// Exporters spell the same class as "traffic light" and as "Traffic_Light".
Names plain_spellings(Names names) {
  for (std::string& name : names) std::ranges::replace(name = lower_case(name), '_', ' ');
  return names;
}

// The first class of the list that has the name which the files give to another one. A name may stand for two classes.
std::optional<std::size_t> first_displaced(const Names& listed, const Names& stated) {
  std::map<std::string_view, bool> is_in_place;
  for (std::size_t i = 0; i < stated.size(); ++i) is_in_place[stated[i]] |= i < listed.size() && listed[i] == stated[i];
  for (std::size_t i = 0; i < listed.size(); ++i)
    if (const auto found = is_in_place.find(listed[i]); found != is_in_place.end() && !found->second) return i;
  return std::nullopt;
}

std::string name_at(const Names& names, std::size_t position) {
  return position < names.size() ? fmt::format("'{}'", printable(names[position])) : "missing";
}

Status compare_list(const StatedModel& stated, const ListOrigin& origin, ClassNames& names) {
  const Names listed = plain_spellings(names.listed), own = plain_spellings(names.stated);
  names.is_confirmed = origin.is_for_these || listed == own;
  if (own.empty() && !origin.is_for_these && origin.yaml.find(kCopiedFromMetadata) != std::string_view::npos &&
      stated.labels.empty())
    names.note = fmt::format(
        "the `labels` of {} were copied from a file that named its classes, and this one does not: check "
        "their order",
        printable(origin.config, 400));
  if (names.is_confirmed || own.empty()) return {};
  const std::optional<std::size_t> displaced = first_displaced(listed, own);
  const std::size_t at = displaced.value_or(std::ranges::mismatch(listed, own).in1 - listed.begin());
  const std::string difference = fmt::format("class {} is {} in the `labels` of {}, but {} by {}", at, name_at(names.listed, at),
                                             printable(origin.config, 400), name_at(names.stated, at), stated.labels_from);
  if (displaced || listed.size() < own.size() || has_copied_labels(origin.yaml))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", difference, stale_labels_advice(origin.weights))};
  names.note = difference + "; unlike `labels`, `rename` follows the classes when the model is retrained";
  return {};
}

Status rename_classes(const OutputSection& output, const ListOrigin& origin, Names& labels) {
  std::map<std::string, std::string> unused = output.renamed;
  for (std::string& label : labels) {
    const auto found = output.renamed.find(label);
    if (found == output.renamed.end()) continue;
    unused.erase(label);
    label = found->second;
  }
  if (unused.empty()) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("`rename` of {} has the class '{}', which the model's files do not name",
                                                        printable(origin.config, 400), printable(unused.begin()->first))};
}

}  // namespace

bool has_classes(const std::vector<OutputStep>& steps) {
  constexpr std::array kChoosing{OutputKind::kTopk, OutputKind::kArgmax, OutputKind::kBoxes, OutputKind::kNms};
  return !steps.empty() && std::ranges::count(kChoosing, steps.back().kind) > 0;
}

Result<ClassNames> class_names_of(const OutputSection& output, const StatedModel& stated, std::int64_t classes,
                                  const ListOrigin& origin) {
  ClassNames names{.labels = output.labels, .listed = output.labels};
  const bool fits = classes == kUnknownDim || std::cmp_equal(classes, stated.labels.size());
  if (fits && stated.names_classes()) names.stated = stated.labels;
  if (!names.listed.empty()) {
    TIDELINE_CHECK_OK(compare_list(stated, origin, names));
    return names;
  }
  if (fits)
    names.labels = stated.labels;
  else if (!stated.labels.empty())
    names.note = fmt::format("{} has {} labels, and the model {} classes: the labels are left out", stated.labels_from,
                             stated.labels.size(), classes);
  TIDELINE_CHECK_OK(rename_classes(output, origin, names.labels));
  return names;
}

bool has_copied_labels(std::string_view yaml) {
  return yaml.find(kCopiedFromMetadata) != std::string_view::npos || yaml.find(kCopiedFromHub) != std::string_view::npos;
}

std::string stale_labels_advice(const Sha256& weights) {
  return fmt::format(
      "remove `labels` to use the model's own names, which `rename` can change; or, if the list is for these weights, add "
      "`model_sha256: {}`",
      weights.hex());
}

}  // namespace tideline
