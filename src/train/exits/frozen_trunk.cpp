#include "train/exits/frozen_trunk.h"

#include <charconv>

#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"

namespace tideline::train {
namespace {

std::optional<std::size_t> cut_number(const std::string& text) {
  std::size_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

// As `npy:FOLDER` has them.
Status write_features(const std::string& folder, const Features& features) {
  const std::vector<std::int32_t>& labels = features.labels;
  std::vector<std::int64_t> shape = features.shape;
  shape.insert(shape.begin(), static_cast<std::int64_t>(labels.size()));
  const TensorSpec x{"", DType::kFloat32, std::move(shape)}, y{"", DType::kInt32, {static_cast<std::int64_t>(labels.size())}};
  TIDELINE_CHECK_OK(make_folders(folder));
  TIDELINE_TRY(const std::string samples, write_npy({&x, std::as_bytes(std::span(features.numbers))}));
  TIDELINE_CHECK_OK(write_file_atomic(folder + "/x.npy", samples));
  TIDELINE_TRY(const std::string classes, write_npy({&y, std::as_bytes(std::span(labels))}));
  return write_file_atomic(folder + "/y.npy", classes);
}

}  // namespace

Result<std::size_t> find_cut(const Chain& chain, const std::string& wanted, std::string_view what) {
  const std::optional<std::size_t> number = cut_number(wanted);
  std::vector<std::string_view> names;
  for (std::size_t cut = 1; cut + 1 < chain.cuts.size(); ++cut) {
    if (chain.cuts[cut].tensors.size() != 1) continue;
    const std::string& block = chain.blocks[cut - 1].name;
    if (number == cut || wanted == block || wanted == chain.cuts[cut].tensors.front().name) return cut;
    names.emplace_back(block);
  }
  return Error{ErrorCode::kInvalidArgument, fmt::format("there is no cut '{}'; {} can be added after: {}", printable(wanted),
                                                        what, printable(fmt::format("{}", fmt::join(names, ", ")), 1000))};
}

Status append_features(Engine& engine, const Model& model, const std::string& tensor, const DataSet& data,
                       const EvaluateOptions& options, const EvaluateControl& control, Features& to) {
  TIDELINE_TRY(std::vector<float> numbers, features(engine, model, tensor, data, options, control));
  if (to.numbers.empty())
    to.numbers = std::move(numbers);
  else
    to.numbers.insert(to.numbers.end(), numbers.begin(), numbers.end());
  to.labels.insert(to.labels.end(), data.labels.begin(), data.labels.end());
  return {};
}

Result<std::string> train_on_features(Job job, const std::string& head, const Features& train, const Features* test,
                                      const std::string& folder, const RunJob& run) {
  job.model = folder + "/head.onnx";
  job.output.clear();
  job.exits.clear();
  job.input.reset();
  job.classes.clear();
  job.mean = 0;
  job.std = 1;
  job.train_data = "npy:" + folder + "/train";
  job.test_data = test == nullptr ? "" : "npy:" + folder + "/test";
  TIDELINE_CHECK_OK(write_features(folder + "/train", train));
  if (test != nullptr) TIDELINE_CHECK_OK(write_features(folder + "/test", *test));
  TIDELINE_CHECK_OK(write_file_atomic(job.model, head));
  return run(job, folder);
}

}  // namespace tideline::train
