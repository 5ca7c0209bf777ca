#include "train/transfer/image_features.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "models/data/listed_pictures.h"
#include "train/strategy/draw.h"

namespace tideline::train {
namespace {

// Of prepared images in memory at once.
constexpr Bytes kPartBytes = Bytes{128} << 20;
constexpr std::size_t kHeldOutOneIn = 5;

}  // namespace

Result<ImageFolder> list_images(const std::string& path, const std::vector<std::string>* classes) {
  TIDELINE_TRY(ClassFolders listed, list_class_folders(path));
  if (classes == nullptr) return ImageFolder{path, std::move(listed)};
  TIDELINE_TRY(const std::vector<std::int32_t> numbers, number_classes(listed.names, *classes, "the training classes"));
  for (ClassPicture& picture : listed.pictures) picture.folder = numbers[static_cast<std::size_t>(picture.folder)];
  return ImageFolder{path, std::move(listed)};
}

Result<ImageFeatures> read_features(Engine& engine, const Model& trunk, std::size_t width, InputSection section,
                                    ImageFolder& folder, const Control& control) {
  const Graph& graph = trunk.graph();
  if (graph.inputs.size() != 1 || graph.outputs.size() != 1)
    return Error{ErrorCode::kInvalidArgument, "a trunk has one input and one output"};
  // A model that takes bytes normalises them itself.
  if (graph.tensor(graph.inputs.front()).spec.dtype == DType::kUint8) section.dtype = DType::kUint8;
  const std::string& output = graph.tensor(graph.outputs.front()).spec.name;
  const std::span<const ClassPicture> pictures = folder.listed.pictures;
  if (const Bytes bytes = pictures.size() * width * sizeof(float); bytes > kFeaturesBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the features of {} images take {}; at most {} are kept: use fewer images or another --cut",
                             pictures.size(), format_bytes(bytes), format_bytes(kFeaturesBytesMax))};
  const Bytes of_image = Bytes{section.width} * section.height * section.channel_count() * sizeof(float);
  const std::size_t at_once = std::max<Bytes>(kPartBytes / of_image, 1);
  std::vector<LeftOut>& left_out = folder.listed.left_out;
  ImageFeatures all{.features = {.shape = {static_cast<std::int64_t>(width)}}};
  for (std::size_t first = 0; first < pictures.size(); first += at_once) {
    TIDELINE_CHECK_OK(control.check());
    const auto report = [&](std::size_t done) {
      control.report({.what = "reading images", .done = first + done, .total = pictures.size()});
    };
    report(0);
    const auto part = pictures.subspan(first, std::min(at_once, pictures.size() - first));
    std::size_t unread = left_out.size();
    TIDELINE_TRY(const DataSet data, read_listed_pictures(folder.path, part, section, left_out));
    for (const ClassPicture& picture : part) {
      if (unread < left_out.size() && left_out[unread].name == picture.name)
        ++unread;
      else
        all.files.push_back(folder.path + "/" + picture.name);
    }
    const EvaluateControl progress{.cancel = control.cancel, .progress = [&](std::size_t done, std::size_t) { report(done); }};
    if (data.size() > 0) TIDELINE_CHECK_OK(append_features(engine, trunk, output, data, {}, progress, all.features));
  }
  if (all.features.numbers.size() != all.files.size() * width ||
      !std::ranges::all_of(all.features.numbers, [](float number) { return std::isfinite(number); }))
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("the features are not {} finite numbers for each image: check the input section of model.yaml", width)};
  return all;
}

ImageFeatures hold_out(ImageFeatures& train, std::size_t classes, std::uint64_t seed) {
  const Features& all = train.features;
  std::vector<std::vector<std::size_t>> rows(classes);
  for (std::size_t row = 0; row < all.labels.size(); ++row) rows[static_cast<std::size_t>(all.labels[row])].push_back(row);
  std::vector<char> is_held(all.labels.size(), 0);
  SeededDraw draw(seed);
  for (std::vector<std::size_t>& of_class : rows) {
    if (of_class.size() < 2) continue;
    draw.shuffle(of_class);
    for (std::size_t i = 0; i < std::max<std::size_t>(of_class.size() / kHeldOutOneIn, 1); ++i) is_held[of_class[i]] = 1;
  }
  ImageFeatures kept{.features = {.shape = all.shape}}, held = kept;
  const auto width = static_cast<std::size_t>(all.shape.front());
  for (std::size_t row = 0; row < all.labels.size(); ++row) {
    ImageFeatures& to = is_held[row] != 0 ? held : kept;
    const auto numbers = std::span(all.numbers).subspan(row * width, width);
    to.features.numbers.insert(to.features.numbers.end(), numbers.begin(), numbers.end());
    to.features.labels.push_back(all.labels[row]);
    to.files.push_back(std::move(train.files[row]));
  }
  train = std::move(kept);
  return held;
}

Standardiser Standardiser::of(const Features& features) {
  std::vector<float> mean;
  std::vector<double> sums(static_cast<std::size_t>(features.shape.front()));
  for (std::size_t i = 0; i < features.numbers.size(); ++i) sums[i % sums.size()] += features.numbers[i];
  for (const double sum : sums) mean.push_back(static_cast<float>(sum / static_cast<double>(features.labels.size())));
  double squares = 0;
  for (std::size_t i = 0; i < features.numbers.size(); ++i) squares += std::pow(features.numbers[i] - mean[i % mean.size()], 2);
  return {std::move(mean), squares / static_cast<double>(features.numbers.size())};
}

float Standardiser::scale() const { return variance > 0 ? static_cast<float>(std::sqrt(1 / variance)) : 1; }

void Standardiser::apply(Features& features) const {
  const float factor = scale();
  for (std::size_t i = 0; i < features.numbers.size(); ++i)
    features.numbers[i] = (features.numbers[i] - mean[i % mean.size()]) * factor;
}

}  // namespace tideline::train
