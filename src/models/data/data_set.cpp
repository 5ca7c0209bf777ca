#include "models/data/data_set.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <filesystem>
#include <numeric>
#include <type_traits>
#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "models/data/class_folders.h"
#include "models/data/data_error.h"
#include "models/data/idx.h"
#include "models/data/idx_files.h"
#include "models/data/listed_pictures.h"
#include "models/data/numbers.h"
#include "models/data/targets.h"
#include "models/data/unlabelled.h"
#include "models/input/input_steps.h"

namespace tideline::train {
namespace {

// QMNIST has a row of eight integers for each sample, of which the first is the class.
Tensor first_column(const Tensor& table) {
  const auto rows = static_cast<std::size_t>(table.spec.shape[0]);
  const std::size_t row_bytes = static_cast<std::size_t>(table.spec.shape[1]) * sizeof(std::int32_t);
  Buffer data(rows * sizeof(std::int32_t));
  Tensor column{.spec = {.name = "", .dtype = DType::kInt32, .shape = {table.spec.shape[0]}}, .data = std::move(data)};
  for (std::size_t row = 0; row < rows; ++row)
    std::copy_n(table.data.data() + row * row_bytes, sizeof(std::int32_t), column.data.data() + row * sizeof(std::int32_t));
  return column;
}

Result<Tensor> read_idx(const std::string& prefix, IdxPart part) {
  const std::vector<std::string> paths = idx_paths(prefix, part);
  for (const std::string& path : paths) {
    std::error_code unknown;
    const std::filesystem::file_type type = std::filesystem::status(path, unknown).type();
    if (type == std::filesystem::file_type::not_found || type == std::filesystem::file_type::directory) continue;
    TIDELINE_TRY(const std::string file, read_file(path, limits::kTensorBytesMax));
    auto tensor = parse_idx(file);
    if (!tensor) return with_context(std::move(tensor).error(), fmt::format("'{}'", printable(path)));
    const TensorSpec& spec = tensor->spec;
    if (part == IdxPart::kLabels && spec.dtype == DType::kInt32 && spec.shape.size() == 2 && spec.shape[1] > 0)
      return first_column(*tensor);
    return tensor;
  }
  return Error{ErrorCode::kNotFound, fmt::format("there is neither '{}' nor '{}', nor another spelling such as '{}'",
                                                 printable(paths[0]), printable(paths[1]), printable(paths[2]))};
}

Result<Tensor> read_npy(const std::string& path) {
  TIDELINE_TRY(const std::string file, read_file(path, limits::kTensorBytesMax));
  auto tensor = parse_npy(file, "");
  if (!tensor) return with_context(std::move(tensor).error(), fmt::format("'{}'", printable(path)));
  return tensor;
}

// Nothing where a number is no label: below 0, too large or no whole one.
template <typename T>
bool take_labels(const Tensor& from, std::vector<std::int32_t>& to) {
  const auto* numbers = reinterpret_cast<const T*>(from.data.data());
  for (std::size_t i = 0; i < from.data.size() / sizeof(T); ++i) {
    if constexpr (std::is_floating_point_v<T>) {
      constexpr double kBound = 2147483648;
      if (!(numbers[i] >= 0 && static_cast<double>(numbers[i]) < kBound) || numbers[i] != std::floor(numbers[i])) return false;
    } else if (!std::in_range<std::int32_t>(numbers[i]) || numbers[i] < T{0}) {
      return false;
    }
    to.push_back(static_cast<std::int32_t>(numbers[i]));
  }
  return true;
}

bool take_any_labels(const Tensor& from, std::vector<std::int32_t>& to) {
  switch (from.spec.dtype) {
    case DType::kBool:
    case DType::kUint8: return take_labels<std::uint8_t>(from, to);
    case DType::kInt8: return take_labels<std::int8_t>(from, to);
    case DType::kUint16: return take_labels<std::uint16_t>(from, to);
    case DType::kInt16: return take_labels<std::int16_t>(from, to);
    case DType::kUint32: return take_labels<std::uint32_t>(from, to);
    case DType::kInt32: return take_labels<std::int32_t>(from, to);
    case DType::kUint64: return take_labels<std::uint64_t>(from, to);
    case DType::kInt64: return take_labels<std::int64_t>(from, to);
    case DType::kFloat32: return take_labels<float>(from, to);
    case DType::kFloat64: return take_labels<double>(from, to);
    default: break;
  }
  const auto numbers = to_float32(view(from));
  return numbers && take_labels<float>(*numbers, to);
}

// Of rows with a one at the label and zeros elsewhere: where the ones are.
bool take_places(std::vector<std::int32_t>& labels, std::size_t classes) {
  std::vector<std::int32_t> places;
  for (std::size_t first = 0; first < labels.size(); first += classes) {
    const std::span<const std::int32_t> row(labels.data() + first, classes);
    const auto one = std::find(row.begin(), row.end(), 1);
    if (one == row.end() || std::count(row.begin(), row.end(), 0) != static_cast<std::ptrdiff_t>(classes - 1)) return false;
    places.push_back(static_cast<std::int32_t>(one - row.begin()));
  }
  labels = std::move(places);
  return true;
}

// A list, a row or a column of numbers; or a row of zeros with a one for each sample.
Result<std::vector<std::int32_t>> labels_from(const Tensor& tensor, const std::string& where) {
  std::vector<std::int32_t> labels;
  std::vector<std::int64_t> long_dims;
  for (const std::int64_t dim : tensor.spec.shape)
    if (dim != 1) long_dims.push_back(dim);
  bool is_good = !tensor.spec.shape.empty() && long_dims.size() <= 2 && take_any_labels(tensor, labels);
  if (is_good && long_dims.size() == 2)
    is_good = tensor.spec.shape.front() != 1 && long_dims[1] > 0 && take_places(labels, static_cast<std::size_t>(long_dims[1]));
  if (!is_good)
    return data_error(fmt::format(
        "the labels of '{}' are {}; one whole number from 0 up to 2147483647 for each sample is expected, or a row of "
        "zeros with a one",
        printable(where), describe(tensor.spec)));
  return labels;
}

// As bytes or as float32.
Result<Tensor> samples_from(Tensor samples, const std::string& where) {
  const auto wrong = [&](std::string_view advice) {
    return data_error(fmt::format("the samples of '{}' are {}; uint8 or float32 of two dimensions or more is expected{}",
                                  printable(where), describe(samples.spec), advice));
  };
  if (samples.spec.shape.size() < 2) return wrong("");
  switch (samples.spec.dtype) {
    case DType::kUint8:
    case DType::kFloat32: return samples;
    case DType::kBool:
    case DType::kFloat16:
    case DType::kBfloat16:
    case DType::kFloat64: return to_float32(view(samples));
    default: return wrong(": save x.astype('uint8') for images (0 to 255), x.astype('float32') for other numbers");
  }
}

// A sample's shape without the channel that a grey picture may leave out.
std::vector<std::int64_t> sample_shape(const Tensor& samples) {
  std::vector<std::int64_t> shape(samples.spec.shape.begin() + 1, samples.spec.shape.end());
  if (samples.spec.dtype == DType::kUint8 && shape.size() == 2) shape.insert(shape.begin(), 1);
  return shape;
}

Result<Tensor> prepare_picture(const std::string& path, const InputSection& section, const Codec& codec) {
  TIDELINE_TRY(const std::string file, read_file(path, limits::kImageFileBytesMax));
  const TensorSpec encoded{"", DType::kUint8, {static_cast<std::int64_t>(file.size())}};
  TensorView in{&encoded, std::as_bytes(std::span(file))};
  Tensor made;
  for (const InputStep step : {InputStep::kDecode, InputStep::kResize, InputStep::kNormalize}) {
    auto next = run_input_step(step, section, in);
    if (next && step == InputStep::kResize && !codec.is_raw()) next = round_trip(codec, view(*next));
    if (!next) return with_context(std::move(next).error(), fmt::format("'{}'", printable(path)));
    made = std::move(next).value();
    in = view(made);
  }
  return made;
}

// `data` has room for all `pictures`, and the samples of the first ones: from now on of no others.
void cut_off(DataSet& data, std::size_t used_bytes) {
  data.samples.spec.shape.front() = static_cast<std::int64_t>(data.labels.size());
  if (used_bytes < data.samples.data.size()) data.samples.data = Buffer::copy_of(data.samples.data.span().first(used_bytes));
}

Result<std::size_t> make_room(DataSet& data, const TensorSpec& one, std::size_t pictures) {
  data.samples.spec = one;
  data.samples.spec.shape.front() = static_cast<std::int64_t>(pictures);
  TIDELINE_TRY(const Bytes bytes, byte_size(one.dtype, data.samples.spec.shape));
  if (bytes > limits::kTensorBytesMax)
    return data_error(fmt::format("{} images of {} need {}, but at most {} are kept in memory: make `size` smaller", pictures,
                                  describe(one), format_bytes(bytes), format_bytes(limits::kTensorBytesMax)));
  data.samples.data = Buffer(bytes);
  return bytes;
}

// The numbers of the folders, and in `data` what they mean.
Result<std::vector<std::int32_t>> number_folders(const std::string& folder, const ClassFolders& found,
                                                 std::span<const std::string> classes, DataSet& data) {
  if (!classes.empty()) {
    data.classes.assign(classes.begin(), classes.end());
    return number_classes(found.names, classes, "the classes");
  }
  std::vector<char> is_filled(found.names.size(), 0);
  for (const ClassPicture& picture : found.pictures) is_filled[static_cast<std::size_t>(picture.folder)] = 1;
  if (const auto empty = std::find(is_filled.begin(), is_filled.end(), 0); empty != is_filled.end())
    return data_error(
        fmt::format("class '{}' of '{}' has no JPEG and no PNG file: add images, remove the folder, or give a list of classes",
                    printable(found.names[static_cast<std::size_t>(empty - is_filled.begin())]), printable(folder)));
  data.classes = found.names;
  if (std::string note = order_note(found.names); !note.empty()) data.notes.push_back(std::move(note));
  std::vector<std::int32_t> numbers(found.names.size());
  std::iota(numbers.begin(), numbers.end(), 0);
  return numbers;
}

Result<DataSet> read_pictures(const std::string& folder, const InputSection& section, std::span<const std::string> classes,
                              const Codec& codec) {
  TIDELINE_TRY(ClassFolders found, list_class_folders(folder));
  DataSet data;
  TIDELINE_TRY(const std::vector<std::int32_t> numbers, number_folders(folder, found, classes, data));
  TIDELINE_TRY(DataSet read, read_listed_pictures(folder, found.pictures, section, found.left_out, codec));
  data.samples = std::move(read.samples);
  for (const std::int32_t label : read.labels) data.labels.push_back(numbers[static_cast<std::size_t>(label)]);
  std::string note = left_out_note(found.files, found.left_out);
  if (data.labels.empty())
    return data_error(fmt::format("'{}' has no image that can be read{}{}", printable(folder), note.empty() ? "" : ": ", note));
  if (!note.empty()) data.notes.push_back(std::move(note));
  return data;
}

}  // namespace

Result<DataSet> read_listed_pictures(const std::string& folder, std::span<const ClassPicture> pictures, InputSection section,
                                     std::vector<LeftOut>& left_out, const Codec& codec) {
  section.batch = 1;  // of a request; here each picture is a sample
  DataSet data;
  std::size_t filled = 0;
  for (const ClassPicture& picture : pictures) {
    auto one = prepare_picture(folder + "/" + picture.name, section, codec);
    if (!one) {
      left_out.push_back({.name = picture.name, .why = std::move(one).error().message, .is_picture = true});
      continue;
    }
    if (data.labels.empty()) {
      TIDELINE_TRY([[maybe_unused]] const std::size_t bytes, make_room(data, one->spec, pictures.size()));
    }
    const bool fits = std::equal(one->spec.shape.begin() + 1, one->spec.shape.end(), data.samples.spec.shape.begin() + 1,
                                 data.samples.spec.shape.end());
    if (!fits)
      return data_error(fmt::format("'{}' becomes {}, unlike the images before it: the input section must give one size",
                                    printable(picture.name), describe(one->spec)));
    std::memcpy(data.samples.data.data() + filled, one->data.data(), one->data.size());
    filled += one->data.size();
    data.labels.push_back(picture.folder);
  }
  if (!data.labels.empty()) cut_off(data, filled);
  return data;
}

Result<DataSet> read_data(const std::string& where, const InputSection* section, std::span<const std::string> classes,
                          const Codec& codec) {
  if (where.starts_with("images:") && where.size() > 7) {
    if (section == nullptr)
      return data_error("images need an input section (model.yaml) with their size, mean and std: give it with --config");
    return read_pictures(where.substr(7), *section, classes, codec);
  }
  if (where.starts_with("csv:"))
    return data_error("this command does not read recordings (csv:); `tideline train` and `tideline evaluate` do");
  if (!codec.is_raw())
    return data_error(fmt::format("the codec {} applies to resized images: give the data as images:FOLDER", name_of(codec)));
  DataSet data;
  Tensor labels;
  if (where.starts_with("idx:") && where.size() > 4) {
    const std::string prefix = where.substr(4);
    TIDELINE_TRY(data.samples, read_idx(prefix, IdxPart::kImages));
    TIDELINE_TRY(labels, read_idx(prefix, IdxPart::kLabels));
  } else if (where.starts_with("npy:") && where.size() > 4) {
    const std::string folder = where.substr(4);
    const auto read = [&](std::string_view name) {
      auto array = read_npy(fmt::format("{}/{}", folder, name));
      if (!array && array.error().code == ErrorCode::kNotFound)
        return Result<Tensor>(
            Error{ErrorCode::kNotFound,
                  array.error().message + "; a folder of arrays has x.npy, the samples, and y.npy, their labels"});
      return array;
    };
    TIDELINE_TRY(data.samples, read("x.npy"));
    TIDELINE_TRY(labels, read("y.npy"));
  } else {
    return data_error(fmt::format("data is idx:PREFIX, npy:FOLDER or images:FOLDER (or csv:FOLDER for recordings), not '{}'",
                                  printable(where)));
  }
  TIDELINE_TRY(data.labels, labels_from(labels, where));
  TIDELINE_TRY(data.samples, samples_from(std::move(data.samples), where));
  const TensorSpec& spec = data.samples.spec;
  if (data.labels.empty() || spec.shape.front() != static_cast<std::int64_t>(data.labels.size()))
    return data_error(fmt::format("'{}' has {} samples and {} labels; as many of both, and at least one, are expected",
                                  printable(where), spec.shape.front(), data.labels.size()));
  return data;
}

Result<DataSet> read_unlabelled(const std::string& where) {
  const bool is_idx = where.starts_with("idx:");
  if (where.size() <= 4 || !(is_idx || where.starts_with("npy:")))
    return data_error(fmt::format("arrays of samples are idx:PREFIX or npy:FOLDER, not '{}'", printable(where)));
  DataSet data;
  TIDELINE_TRY(data.samples, is_idx ? read_idx(where.substr(4), IdxPart::kImages) : read_npy(where.substr(4) + "/x.npy"));
  TIDELINE_TRY(data.samples, samples_from(std::move(data.samples), where));
  if (data.samples.data.empty()) return data_error(fmt::format("'{}' has no samples", printable(where)));
  data.labels.resize(static_cast<std::size_t>(data.samples.spec.shape.front()));
  return data;
}

Result<DataSet> read_data_for(const Target& target, const std::string& where, const InputSection* section,
                              std::span<const std::string> classes) {
  const bool has_values = target.kind == TargetKind::kValues, is_arrays = where.starts_with("npy:") && where.size() > 4;
  if (has_values && !is_arrays)
    return data_error(fmt::format("'{}' has classes; the targets of a regression come from npy: or csv:", printable(where)));
  if (!is_arrays || target.kind == TargetKind::kClass) return read_data(where, section, classes);
  const std::string y = where.substr(4) + "/y.npy";
  if (std::error_code unknown; target.kind == TargetKind::kAnomaly && std::filesystem::exists(y, unknown))
    return read_data(where);
  TIDELINE_TRY(DataSet data, read_unlabelled(where));
  if (!has_values) return data;
  TIDELINE_TRY(const Tensor stored, read_npy(y));
  if (stored.data.size() == 0 || stored.spec.shape.empty() || stored.spec.shape.front() != std::ssize(data.labels))
    return data_error(fmt::format("'{}' has {} samples, and its targets are {}; a row for each sample is expected",
                                  printable(where), data.size(), describe(stored.spec)));
  TIDELINE_TRY(const Tensor numbers, to_float32(view(stored)));
  const auto* const first = reinterpret_cast<const float*>(numbers.data.data());
  data.targets.assign(first, first + numbers.data.size() / sizeof(float));
  const auto wrong = std::ranges::find_if(data.targets, [](float value) { return !std::isfinite(value); });
  if (wrong == data.targets.end()) return data;
  const std::size_t row = static_cast<std::size_t>(wrong - data.targets.begin()) / (data.targets.size() / data.size());
  return data_error(fmt::format("a target of sample {} of '{}' is {}: remove that sample", row, printable(where), *wrong));
}

Result<std::vector<float>> make_targets(const DataSet& data, std::span<const std::uint32_t> rows, const Target& target,
                                        const SampleForm& form) {
  if (target.kind == TargetKind::kInput) {
    TIDELINE_TRY(const Tensor batch, make_batch(data, rows, form));
    const auto* const first = reinterpret_cast<const float*>(batch.data.data());
    return std::vector<float>(first, first + batch.data.size() / sizeof(float));
  }
  const std::size_t width = data.targets.size() / data.size();
  std::vector<float> targets;
  targets.reserve(rows.size() * width);
  for (const std::uint32_t row : rows)
    for (std::size_t i = 0; i < width; ++i)
      targets.push_back((data.targets[row * width + i] - target.mean_at(i)) / target.std_at(i));
  return targets;
}

Status renumber(DataSet& data, std::span<const std::string> classes) {
  TIDELINE_TRY(const std::vector<std::int32_t> places, number_classes(data.classes, classes, "the classes"));
  for (std::int32_t& label : data.labels) label = places[static_cast<std::size_t>(label)];
  data.classes.assign(classes.begin(), classes.end());
  return {};
}

Result<Tensor> make_batch(const DataSet& data, std::span<const std::uint32_t> rows, const SampleForm& form) {
  const std::vector<std::int64_t> stored = sample_shape(data.samples);
  const bool is_bytes = data.samples.spec.dtype == DType::kUint8;
  const bool is_padded = is_bytes && form.shape.size() == 3 && stored.size() == 3 && (form.shape[0] == 1 || form.shape[0] == 3) &&
                         stored[0] == 1 && stored[1] <= form.shape[1] && stored[2] <= form.shape[2];
  if (stored != form.shape && !is_padded)
    return data_error(
        fmt::format("samples of {} do not fit a model that takes {} (without the batch); only uint8 greyscale images may be "
                    "smaller, or have fewer channels",
                    describe({"", data.samples.spec.dtype, stored}), describe({"", DType::kFloat32, form.shape})));
  if (!(form.std > 0) || !std::isfinite(form.mean)) return data_error("std must be above zero, and mean must be a number");
  std::vector<std::int64_t> shape = form.shape;
  shape.insert(shape.begin(), static_cast<std::int64_t>(rows.size()));
  TIDELINE_TRY(const Bytes bytes, byte_size(DType::kFloat32, shape));
  Buffer numbers(bytes);
  Tensor batch{.spec = {.name = "", .dtype = DType::kFloat32, .shape = std::move(shape)}, .data = std::move(numbers)};
  auto* to = reinterpret_cast<float*>(batch.data.data());
  const std::size_t stored_bytes = data.samples.data.size() / data.size();
  if (!is_bytes) {
    for (const std::uint32_t row : rows) {
      std::memcpy(to, data.samples.data.data() + row * stored_bytes, stored_bytes);
      to += stored_bytes / sizeof(float);
    }
    return batch;
  }
  float value_of[256];
  for (int byte = 0; byte < 256; ++byte) value_of[byte] = (static_cast<float>(byte) / 255 - form.mean) / form.std;
  const auto* from = reinterpret_cast<const std::uint8_t*>(data.samples.data.data());
  if (stored == form.shape) {
    for (const std::uint32_t row : rows)
      for (std::size_t i = 0; i < stored_bytes; ++i) *to++ = value_of[from[row * stored_bytes + i]];
    return batch;
  }
  const auto height = static_cast<std::size_t>(stored[1]), width = static_cast<std::size_t>(stored[2]);
  const auto wide = static_cast<std::size_t>(form.shape[2]), high = static_cast<std::size_t>(form.shape[1]);
  const std::size_t top = (high - height) / 2, left = (wide - width) / 2;
  const auto channels = static_cast<std::size_t>(form.shape[0]);
  std::fill_n(to, rows.size() * channels * high * wide, value_of[0]);
  for (std::size_t k = 0; k < rows.size() * channels; ++k)
    for (std::size_t y = 0; y < height; ++y)
      for (std::size_t x = 0; x < width; ++x)
        to[(k * high + top + y) * wide + left + x] = value_of[from[rows[k / channels] * stored_bytes + y * width + x]];
  return batch;
}

}  // namespace tideline::train
