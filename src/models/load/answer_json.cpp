#include "models/load/answer_json.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "models/input/picture_batch.h"
#include "models/output/boxes.h"
#include "models/output/output_steps.h"
#include "models/output/text_boxes.h"

namespace tideline {
namespace {

using Json = nlohmann::ordered_json;

template <typename T>
std::vector<T> values_of(const Tensor& tensor) {
  std::vector<T> values(tensor.data.size() / sizeof(T));
  if (!values.empty()) std::memcpy(static_cast<void*>(values.data()), tensor.data.data(), values.size() * sizeof(T));
  return values;
}

// Neither JSON nor a person has a use for what is no number.
Json number(double value) { return std::isfinite(value) ? Json(value) : Json(nullptr); }

class Writer {
 public:
  Writer(const LoadedModel& loaded, const std::vector<Tensor>& outputs, std::span<const SeenPicture> pictures)
      : loaded_(loaded), outputs_(outputs), pictures_(pictures) {}

  std::optional<std::string> write() {
    if (loaded_.chain.output_steps.empty()) return std::nullopt;
    const OutputStep& last = loaded_.chain.output_steps.back();
    switch (last.kind) {
      case OutputKind::kBoxes:
      case OutputKind::kNms: boxes(); break;
      case OutputKind::kTextBoxes: text_boxes(); break;
      case OutputKind::kTopk: topk(last.k); break;
      case OutputKind::kArgmax: argmax(); break;
      default: return std::nullopt;
    }
    if (json_.empty()) return std::nullopt;
    return json_.dump(2, ' ', false, Json::error_handler_t::replace) + "\n";
  }

 private:
  void add_label(Json& entry, std::int64_t label) const {
    if (label >= 0 && static_cast<std::size_t>(label) < loaded_.labels.size())
      entry["label"] = loaded_.labels[static_cast<std::size_t>(label)];
  }

  // In the picture and not beyond its edges; as it is where there is no picture.
  static double x_of(double x, const SeenPicture* in) {
    return in != nullptr ? std::clamp((x - in->frame.offset_x) / in->frame.scale_x, 0.0, 1.0 * in->width) : x;
  }
  static double y_of(double y, const SeenPicture* in) {
    return in != nullptr ? std::clamp((y - in->frame.offset_y) / in->frame.scale_y, 0.0, 1.0 * in->height) : y;
  }

  // The rows of the only picture, or a list of pictures with their rows.
  template <typename Row>
  void add_rows(auto entry_of) {
    const std::vector<Row> rows = values_of<Row>(outputs_[0]);
    const std::vector<std::int64_t>& shape = outputs_[0].spec.shape;
    const bool is_batch = shape.size() == 3;
    // Who sent nothing may say anything of how many pictures it is of.
    const std::size_t most = std::max<std::size_t>(limits::kInputBatchMax, rows.size());
    const std::size_t count = is_batch ? std::min(most, static_cast<std::size_t>(std::max<std::int64_t>(shape[0], 0))) : 1;
    json_["coordinates"] = pictures_.empty() ? "model_input" : "picture";
    Json list = Json::array();
    for (std::size_t i = 0; i < count; ++i) {
      const SeenPicture* const picture = i < pictures_.size() ? &pictures_[i] : nullptr;
      Json one = Json::object();
      if (is_batch && picture != nullptr && !picture->file.empty()) one["file"] = picture->file;
      if (picture != nullptr) one["picture"] = {{"width", picture->width}, {"height", picture->height}};
      one["boxes"] = Json::array();
      const std::size_t each = rows.size() / count;
      for (std::size_t row = i * each; row < (i + 1) * each; ++row)
        if (!is_batch || rows[row].score != kMissing) one["boxes"].push_back(entry_of(rows[row], picture));
      list.push_back(std::move(one));
    }
    if (is_batch)
      json_["pictures"] = std::move(list);
    else
      json_.update(list[0]);
  }

  // Where the input's size follows the picture, relative boxes are in the step's nominal size (models/output/step_size.h).
  std::array<double, 2> nominal_scale(const SeenPicture* in) const {
    const Chain& chain = loaded_.chain;
    if (in == nullptr || !chain.input || !chain.input->follow) return {1, 1};
    const InputSection::Size seen = chain.input->size_for(in->width, in->height);
    for (const OutputStep& step : chain.output_steps)
      if (step.is_relative) return {1.0 * seen.width / step.size[0], 1.0 * seen.height / step.size[1]};
    return {1, 1};
  }

  void boxes() {
    add_rows<Box>([&](const Box& box, const SeenPicture* in) {
      // A node may send anything.
      const bool is_class = box.label >= 0 && box.label <= static_cast<float>(limits::kBoxClassesMax);
      const std::int64_t label = is_class ? static_cast<std::int64_t>(box.label) : -1;
      const auto [across, down] = nominal_scale(in);
      Json entry{{"x1", number(x_of(box.x1 * across, in))},
                 {"y1", number(y_of(box.y1 * down, in))},
                 {"x2", number(x_of(box.x2 * across, in))},
                 {"y2", number(y_of(box.y2 * down, in))},
                 {"score", number(box.score)},
                 {"class", label}};
      add_label(entry, label);
      return entry;
    });
  }

  // How many pixels of the model's input one of the map is: a detector may look at a quarter of them.
  std::array<double, 2> map_scale() const {
    const Chain& chain = loaded_.chain;
    const std::vector<std::int64_t>& map = chain.cuts[chain.block_count() - 1].tensors[0].shape;
    if (!chain.input || pictures_.empty() || map.size() < 2 || map.back() <= 0 || map[map.size() - 2] <= 0) return {1, 1};
    for (const TensorSpec& spec : chain.cuts[kInputSteps].tensors) {
      if (spec.name != chain.input->tensor || spec.shape.size() != 4) continue;
      const std::size_t height = chain.input->layout == ImageLayout::kNchw ? 2 : 1;
      return {static_cast<double>(spec.shape[height + 1]) / static_cast<double>(map.back()),
              static_cast<double>(spec.shape[height]) / static_cast<double>(map[map.size() - 2])};
    }
    return {1, 1};
  }

  void text_boxes() {
    const std::array<double, 2> scale = map_scale();
    add_rows<TextBox>([&](const TextBox& box, const SeenPicture* in) {
      Json corners = Json::array();
      for (std::size_t i = 0; i < 4; ++i)
        corners.push_back({number(x_of(box.corners[2 * i] * scale[0], in)), number(y_of(box.corners[2 * i + 1] * scale[1], in))});
      return Json{{"corners", std::move(corners)}, {"score", number(box.score)}};
    });
  }

  // One row of classes by itself, several as a list of rows.
  void set_rows(std::vector<Json> rows) {
    if (rows.size() == 1)
      json_["classes"] = std::move(rows.front());
    else
      json_["rows"] = rows;
  }

  void topk(std::size_t k) {
    const auto scores = values_of<float>(outputs_[0]);
    const auto classes = values_of<std::int64_t>(outputs_[1]);
    if (classes.size() > limits::kTopkMax || classes.size() != scores.size()) return;
    std::vector<Json> rows;
    for (std::size_t i = 0; i < classes.size(); ++i) {
      if (i % k == 0) rows.push_back(Json::array());
      if (classes[i] < 0) continue;
      Json entry{{"class", classes[i]}, {"score", number(scores[i])}};
      add_label(entry, classes[i]);
      rows.back().push_back(std::move(entry));
    }
    set_rows(std::move(rows));
  }

  void argmax() {
    const auto classes = values_of<std::int64_t>(outputs_[0]);
    if (classes.size() > limits::kTopkMax) return;
    std::vector<Json> rows;
    for (const std::int64_t one : classes) {
      rows.push_back(Json::array());
      if (one < 0) continue;
      Json entry{{"class", one}};
      add_label(entry, one);
      rows.back().push_back(std::move(entry));
    }
    set_rows(std::move(rows));
  }

  const LoadedModel& loaded_;
  const std::vector<Tensor>& outputs_;
  const std::span<const SeenPicture> pictures_;
  Json json_ = Json::object();
};

}  // namespace

std::vector<SeenPicture> seen_pictures(const LoadedModel& loaded, const std::vector<Tensor>& inputs) {
  const auto place = picture_tensor(loaded.chain);
  if (!place || *place >= inputs.size()) return {};
  const InputSection& section = *loaded.chain.input;
  std::vector<PackedPicture> files{{.bytes = inputs[*place].data.span()}};
  if (section.batch > 1) {
    auto packed = unpack_pictures(files[0].bytes, section.batch);
    if (!packed) return {};
    files = std::move(*packed);
  }
  std::vector<SeenPicture> pictures;
  for (const PackedPicture& file : files) {
    const auto info = image_info(file.bytes);
    const auto orientation = section.orientation == Orientation::kExif ? exif_orientation(file.bytes) : Result<int>(1);
    if (!info || !orientation) return {};
    const bool turned = *orientation >= 5;
    const std::uint32_t width = turned ? info->height : info->width;
    const std::uint32_t height = turned ? info->width : info->height;
    pictures.push_back({.width = width,
                        .height = height,
                        .frame = picture_frame(section, width, height),
                        .orientation = *orientation,
                        .bytes = file.bytes});
  }
  return pictures;
}

std::optional<std::string> answer_json(const LoadedModel& loaded, const std::vector<Tensor>& outputs,
                                       std::span<const SeenPicture> pictures) {
  const std::size_t expected =
      !loaded.chain.output_steps.empty() && loaded.chain.output_steps.back().kind == OutputKind::kTopk ? 2 : 1;
  if (outputs.size() != expected) return std::nullopt;
  return Writer(loaded, outputs, pictures).write();
}

}  // namespace tideline
