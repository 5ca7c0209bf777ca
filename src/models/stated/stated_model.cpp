#include "models/stated/stated_model.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "models/output/labels.h"
#include "models/stated/python_text.h"
#include "models/stated/rfdetr_metadata.h"

namespace tideline {
namespace {

using Metadata = decltype(ModelOutline::metadata);

std::string_view entry_of(const Metadata& metadata, std::string_view key) {
  const auto found = metadata.find(key);
  return found == metadata.end() ? std::string_view() : std::string_view(found->second);
}

void take_stated_labels(StatedModel& stated, std::vector<std::string> labels, std::string from) {
  if (!stated.labels.empty() || labels.empty()) return;
  stated.labels = std::move(labels);
  stated.labels_from = std::move(from);
}

void drop_hub_files(StatedModel& stated, std::string_view maker) {
  if (!stated.hub.names().empty())
    stated.notes.push_back(foreign_files_note(stated.hub, fmt::format("the model's own metadata is that of {}", maker)));
  stated.hub = {};
}

void take_rfdetr_metadata(const ModelOutline& outline, StatedModel& stated) {
  const std::string_view text = entry_of(outline.metadata, kRfdetrKey);
  if (text.empty()) return;
  const auto logits = std::ranges::find(outline.outputs, "labels", &TensorSpec::name);
  auto own = parse_rfdetr_metadata(text, logits != outline.outputs.end() && logits->shape.size() == 3 ? logits->shape[2] : 0);
  if (!own) return stated.notes.push_back(fmt::format("`{}` in the file is not used: {}", kRfdetrKey, own.error().message));
  drop_hub_files(stated, "RF-DETR");
  stated.hub = std::move(*own);
  take_stated_labels(stated, stated.hub.labels, fmt::format("`{}` in the file", kRfdetrKey));
}

void take_metadata_labels(const Metadata& metadata, StatedModel& stated) {
  for (const std::string_view key : {"names", "classes", "labels", "class_names"}) {
    const std::string_view text = entry_of(metadata, key);
    if (text.empty() || !stated.labels.empty()) continue;
    auto labels = parse_labels(text.starts_with('{') || text.starts_with('[') ? python_as_yaml(text) : std::string(text), key);
    // YAML itself, whose single quotes differ from Python's.
    if (auto plain = labels ? labels : parse_labels(text, key))
      take_stated_labels(stated, std::move(*plain), fmt::format("`{}` in the file", key));
    else
      stated.notes.push_back(fmt::format("`{}` in the file is not used: {}", key, labels.error().message));
  }
}

}  // namespace

bool StatedModel::names_classes() const {
  for (std::size_t i = 0; i < labels.size(); ++i)
    if (const std::string number = std::to_string(i); labels[i] != number && labels[i] != "class" + number) return true;
  return false;
}

StatedModel stated_by(const ModelOutline& outline, HubFiles hub, const std::vector<std::string>& classes) {
  StatedModel stated{.hub = std::move(hub)};
  stated.notes = stated.hub.notes;
  if (has_ultralytics_metadata(outline.metadata)) drop_hub_files(stated, "Ultralytics");
  take_rfdetr_metadata(outline, stated);
  take_metadata_labels(outline.metadata, stated);
  take_stated_labels(stated, classes, "the classifier in the file");
  stated.has_own_labels = !stated.labels.empty();
  take_stated_labels(stated, stated.hub.labels, "config.json beside the model");
  return stated;
}

bool has_ultralytics_metadata(const Metadata& metadata) {
  return entry_of(metadata, "author") == "Ultralytics" ||
         (!entry_of(metadata, "names").empty() && !entry_of(metadata, "stride").empty());
}

std::string foreign_files_note(const HubFiles& hub, std::string_view why) {
  return fmt::format("{} beside the model: not used, because {}", hub.names(), why);
}

}  // namespace tideline
