#include "train/leakage/features.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/data/numbers.h"
#include "models/model/segment.h"

namespace tideline::train::leakage {
namespace {

// Of a tensor's mean variance, added to that of each channel: a channel that is nearly constant must not be magnified to noise.
constexpr double kVarianceFloor = 1e-2;
constexpr float kFeatureMax = 1e15F;
constexpr std::size_t kNoiseDrawsMax = 8;
constexpr std::size_t kNoisyRowsMax = 12'000;
// An attack holds about so many images for each row: its target and the estimates.
constexpr std::size_t kImagesPerRow = 4;

std::size_t numbers_of(const TensorSpec& spec) {
  return static_cast<std::size_t>(std::accumulate(spec.shape.begin(), spec.shape.end(), std::int64_t{1}, std::multiplies<>()));
}

bool is_index_type(DType dtype) { return element_bytes(dtype) >= 4 && dtype != DType::kFloat32 && dtype != DType::kFloat64; }

Split split_within(const Split& whole, std::size_t most) {
  if (most >= whole.all()) return whole;
  const auto share = [&](std::size_t count) { return std::max<std::size_t>(count * most / whole.all(), 2); };
  return {share(whole.train), share(whole.validation), share(whole.test)};
}

// An attacker has the model, so it can draw the noise as often as it likes. From one draw per image a decoder learns that draw,
// and finds too little.
std::size_t noise_draws(const Images& images, const Split& split, std::size_t width, Bytes memory_bytes) {
  const std::size_t used = std::min<std::size_t>(memory_bytes / sizeof(float), split.all() * width);
  const std::size_t more_rows = (memory_bytes / sizeof(float) - used) / (width + kImagesPerRow * images.targets.width);
  return std::clamp<std::size_t>(std::min(split.train + more_rows, kNoisyRowsMax) / split.train, 1, kNoiseDrawsMax);
}

bool is_behind_noise(const Chain& chain, std::uint32_t cut) { return chain.noise_cut > 0 && cut >= chain.noise_cut; }

// The row of `earlier` from which a row of `later` is computed.
std::size_t earlier_row(const CutFeatures& earlier, const CutFeatures& later, std::size_t row) {
  const std::size_t image = row_in(earlier.split, later.split, later.image_of(row));
  const std::size_t draw = row < later.row_split().train ? row / later.split.train % earlier.draws : earlier.draws - 1;
  return draw * earlier.split.train + image;
}

bool can_continue(const CutFeatures& earlier, const Chain& chain, const CutFeatures& later) {
  if (is_behind_noise(chain, earlier.cut) && earlier.draws < later.draws) return false;
  const Split& split = later.split;
  const auto is_float = [](const TensorSpec& spec) { return spec.dtype == DType::kFloat32; };
  return earlier.unmeasured.empty() && earlier.split.train >= split.train && earlier.split.validation >= split.validation &&
         earlier.split.test >= split.test && std::ranges::all_of(chain.cuts[earlier.cut].tensors, is_float);
}

using NamedTensors = std::map<std::string, TensorView, std::less<>>;

Result<TensorView> tensor_named(const NamedTensors& tensors, const std::string& name) {
  const auto found = tensors.find(name);
  if (found == tensors.end()) return Error{ErrorCode::kInternal, fmt::format("no value for '{}'", printable(name))};
  return found->second;
}

// Adds the session's outputs, which lie in `outputs`. Tensors that it does not read pass it by.
Status run_segment(Session& session, NamedTensors& tensors, std::vector<RunOutput>& outputs, const Control& control) {
  std::vector<TensorView> inputs;
  for (const TensorSpec& spec : session.inputs()) {
    TIDELINE_TRY(inputs.emplace_back(), tensor_named(tensors, spec.name));
  }
  outputs.assign(session.outputs().size(), {});
  TIDELINE_CHECK_OK(session.run(inputs, outputs, {.cancel = &control.cancel}));
  for (std::size_t i = 0; i < outputs.size(); ++i) tensors[session.outputs()[i].name] = {&outputs[i].spec, outputs[i].bytes};
  return {};
}

// Returns why the row cannot be used; empty if it can.
Result<std::string> store_row(const Cut& cut, const NamedTensors& tensors, std::size_t row, Rows& rows) {
  std::size_t offset = 0;
  for (const TensorSpec& spec : cut.tensors) {
    TIDELINE_TRY(const TensorView tensor, tensor_named(tensors, spec.name));
    if (tensor.spec->shape != spec.shape) return std::string("its size varies");
    TIDELINE_TRY(const Tensor converted, to_float32(tensor));
    const std::span numbers(reinterpret_cast<const float*>(converted.data.data()), numbers_of(spec));
    std::ranges::copy(numbers, rows.row(row).subspan(offset).begin());
    // Regression on class numbers or positions would find less than they reveal.
    if (is_index_type(spec.dtype) && !std::ranges::equal(numbers, rows.row(0).subspan(offset, numbers.size())))
      return std::string("it has indices");
    offset += numbers.size();
  }
  return std::string();
}

bool are_probabilities(RowsView rows, std::size_t offset, std::size_t count) {
  for (std::size_t i = 0; i < rows.count; ++i) {
    const std::span<const float> values = rows.row(i).subspan(offset, count);
    if (std::ranges::min(values) < 0 || std::abs(std::accumulate(values.begin(), values.end(), 0.0) - 1) > 1e-2) return false;
  }
  return true;
}

// Positions of one channel share their scale, so that a convolution means the same everywhere.
void standardise_tensor(Rows& rows, std::size_t train, std::size_t offset, std::size_t count, const std::optional<Planes>& map) {
  std::vector<double> means(count), variances(count);
  const auto samples = static_cast<double>(train);
  for (std::size_t i = 0; i < train; ++i)
    std::ranges::transform(means, rows.row(i).subspan(offset, count), means.begin(), std::plus<double>());
  for (double& mean : means) mean /= samples;
  for (std::size_t i = 0; i < train; ++i) {
    const float* const values = rows.row(i).data() + offset;
    for (std::size_t k = 0; k < count; ++k) variances[k] += (values[k] - means[k]) * (values[k] - means[k]);
  }
  const double floor = kVarianceFloor * std::accumulate(variances.begin(), variances.end(), 0.0) / static_cast<double>(count);
  for (std::int64_t c = 0; map && c < map->channels; ++c) {
    const std::int64_t positions = map->height * map->width;
    const auto at = [&](std::int64_t k) -> double& { return variances[map->at(c, k / map->width, k % map->width)]; };
    double sum = 0;
    for (std::int64_t k = 0; k < positions; ++k) sum += at(k);
    for (std::int64_t k = 0; k < positions; ++k) at(k) = sum / static_cast<double>(positions);
  }
  std::vector<double> scales;
  for (const double variance : variances) scales.push_back(floor > 0 ? std::sqrt(samples / (variance + floor)) : 0);
  for (std::size_t i = 0; i < rows.count; ++i) {
    float* const values = rows.row(i).data() + offset;
    for (std::size_t k = 0; k < count; ++k)
      values[k] = static_cast<float>(std::clamp((values[k] - means[k]) * scales[k], -1e3, 1e3));
  }
}

}  // namespace

std::size_t row_in(const Split& whole, const Split& part, std::size_t row) {
  if (row < part.train) return row;
  return row < part.known() ? whole.train + row - part.train : whole.known() + row - part.known();
}

Result<CutFeatures> features_at(const LoadedModel& loaded, const Images& images, std::uint32_t cut, const CutFeatures* earlier,
                                Bytes memory_bytes, const Control& control) {
  const Chain& chain = loaded.chain;
  const auto unmeasured = [cut](std::string why) { return CutFeatures{.cut = cut, .unmeasured = std::move(why)}; };
  std::size_t width = 0;
  for (const TensorSpec& spec : chain.cuts[cut].tensors) {
    if (!byte_size(spec.dtype, spec.shape)) return unmeasured("its size varies");
    width += numbers_of(spec);
  }
  if (width == 0) return unmeasured("its size varies");
  const std::size_t most = memory_bytes / (width * sizeof(float));
  if (most < kImagesMin) return unmeasured("too large for --memory");
  const Split split = split_within(images.split, most);
  CutFeatures features{
      .cut = cut, .split = split, .draws = is_behind_noise(chain, cut) ? noise_draws(images, split, width, memory_bytes) : 1};
  if (earlier != nullptr && !can_continue(*earlier, chain, features)) earlier = nullptr;
  TIDELINE_TRY(const Segment segment,
               extract_segment(loaded.model, chain, earlier != nullptr ? earlier->cut : chain.input_cut(), cut - 1));
  TIDELINE_TRY(const std::unique_ptr<Session> session, loaded.engine->load(segment.bytes, {.cancel = &control.cancel}));
  Rows rows = Rows::zeros(features.row_split().all(), width);
  const std::string what = fmt::format("Running the model to cut {}", cut);
  std::vector<RunOutput> outputs;
  for (std::size_t row = 0; row < rows.count; ++row) {
    control.report({what, row, rows.count});
    NamedTensors tensors;
    Tensor input;
    if (earlier != nullptr) {
      std::span<const float> rest = earlier->rows.view().row(earlier_row(*earlier, features, row));
      for (const TensorSpec& spec : chain.cuts[earlier->cut].tensors) {
        tensors[spec.name] = {&spec, std::as_bytes(rest.first(numbers_of(spec)))};
        rest = rest.subspan(numbers_of(spec));
      }
    } else {
      for (std::size_t i = 0; i < loaded.sample.size(); ++i) tensors[chain.cuts[0].tensors[i].name] = view(loaded.sample[i]);
      TIDELINE_TRY(input, images.input(row_in(images.split, split, features.image_of(row))));
      tensors[images.tensor] = view(input);
    }
    TIDELINE_CHECK_OK(control.check());
    TIDELINE_CHECK_OK(run_segment(*session, tensors, outputs, control));
    TIDELINE_TRY(std::string why, store_row(chain.cuts[cut], tensors, row, rows));
    if (!why.empty()) return unmeasured(std::move(why));
  }
  features.rows = std::move(rows);
  return features;
}

std::vector<Planes> standardise(CutFeatures& features, const Chain& chain, const Planes& image) {
  Rows& rows = features.rows;
  for (float& value : rows.values) value = std::isnan(value) ? 0 : std::clamp(value, -kFeatureMax, kFeatureMax);
  std::vector<Planes> maps;
  std::size_t offset = 0;
  for (const TensorSpec& spec : chain.cuts[features.cut].tensors) {
    const std::size_t count = numbers_of(spec);
    if (count == 0) continue;
    // The small probabilities say as much about the image as the large one.
    if (are_probabilities(rows.view().rows(0, features.row_split().train), offset, count))
      for (std::size_t i = 0; i < rows.count; ++i)
        for (float& value : rows.row(i).subspan(offset, count)) value = std::log(std::max(value, 1e-37F));
    const std::optional<Planes> map = as_map(spec.shape, image);
    standardise_tensor(rows, features.row_split().train, offset, count, map);
    if (map) maps.emplace_back(*map).offset += static_cast<std::int64_t>(offset);
    offset += count;
  }
  return maps;
}

}  // namespace tideline::train::leakage
