// Goal: a batch gives each window its own result, and graphs that mix rows get none. Method: single runs of the same segment.
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/tensor/lists.h"
#include "models/batch/batch_session.h"
#include "models/batch/open_batch.h"
#include "models/load/compare.h"
#include "models/load/load.h"
#include "models/model/onnx_nodes.h"
#include "models/model/segment.h"
#include "models/model/test_models.h"
#include "models/signal/signal_steps.h"
#include "models/zoo/series.h"

namespace tideline {
namespace {

constexpr std::int64_t kLength = 8, kFields = 2;

void expect_own_results(const std::string& onnx, const std::string& output = "") {
  const TempFolder folder = TempFolder::make("tideline-batch").value();
  const std::string config = folder.path() + "/model.yaml";
  ASSERT_TRUE(write_file_atomic(config, "input: {window: {length: 8}, fields: [a, b]}\n" + output));
  const auto loaded = load_model_bytes(onnx, "net", {.config = config}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  const std::string package = extract_segment(loaded->model, loaded->chain, 0, loaded->chain.block_count() - 1).value().bytes;
  const auto single = loaded->engine->load(package, {}).value();
  const auto batch = BatchSession::open(*loaded->engine, package, *single, {});
  ASSERT_TRUE(batch);
  std::vector<Tensor> windows(kLength);
  std::vector<float> values(kLength * kFields);
  float phase = 0;
  for (Tensor& window : windows) {
    for (float& value : values) value = std::sin(++phase);
    window = window_tensor(loaded->chain.signal.value_or(SignalSection()), values).value();
  }
  const std::vector<TensorView> views = views_of(windows);
  const auto rows = batch->run(views, {}).value();
  const auto is_close = [](const RunOutput& a, const RunOutput& b) {
    return compare({a.spec, Buffer::copy_of(a.bytes)}, {b.spec, Buffer::copy_of(b.bytes)}).is_within_tolerance;
  };
  for (std::size_t i = 0; i < views.size(); ++i) {
    BatchSession::Row alone(single->outputs().size());
    ASSERT_TRUE(single->run({&views[i], 1}, alone, {}));
    for (std::size_t j = 0; j < views.size(); ++j) EXPECT_EQ(std::ranges::equal(alone, rows.at(j), is_close), i == j);
  }
}

TEST(Batch, OfTheSeriesNetworks) {
  for (const SeriesEntry& entry : series_entries()) {
    SCOPED_TRACE(entry.name);
    const std::string onnx = series_model(entry.name, {.fields = kFields, .length = kLength}, 1).value().onnx;
    expect_own_results(onnx, entry.name == "series-forecaster" ? "output: {steps: [sigmoid]}" : "");
  }
}

TEST(Batch, OfARecurrentLayerWithAnInitialState) {
  onnx::ModelProto model = test::empty_model();
  test::add_input(model, "x", {-1, kLength, kFields});
  test::add_output(model, "y", {-1, 3});
  test::add_weight(model, "w", {1, 12, kFields}, 0.5F);
  test::add_weight(model, "r", {1, 12, 3}, 0.1F);
  test::add_weight(model, "h", {1, 1, 3});
  onnx::GraphProto& graph = *model.mutable_graph();
  add_constant(graph, "last", test::Dims{-1}, {});
  set_attribute(add_node(graph, "Transpose", {"x"}, "steps"), "perm", {1, 0, 2});
  set_attribute(add_node(graph, "LSTM", {"steps", "w", "r", "", "", "h", "h"}, "states"), "hidden_size", 3);
  add_node(graph, "Gather", {"states", "last"}, "state");
  add_node(graph, "Flatten", {"state"}, "y");
  expect_own_results(model.SerializeAsString());
}

// y = op(inputs), where x is [1,1,4], its transpose t has the batch on axis 1, and `axes` holds `axis`.
bool opens(const char* op, const test::Names& inputs, std::int64_t axis = 0) {
  onnx::ModelProto model = test::empty_model();
  onnx::GraphProto& graph = *model.mutable_graph();
  test::add_input(model, "x", {1, 1, 4});
  test::add_output(model, "y", {1, 1, 4});
  test::add_value(graph.add_value_info(), "t", {1, 1, 4});
  add_constant(graph, "axes", test::Dims{axis}, {1});
  set_attribute(add_node(graph, "Transpose", {"x"}, "t"), "perm", {1, 0, 2});
  set_attribute(add_node(graph, op, inputs, "y"), "axis", axis);
  return with_open_batch(model.SerializeAsString()).has_value();
}

TEST(Batch, NotOfOpsThatMixRows) {
  const std::map<std::string, test::Names> ops{{"Softmax", {"x"}},           {"LayerNormalization", {"x", "w"}},
                                               {"ReduceSum", {"x", "axes"}}, {"Split", {"x"}},
                                               {"Gather", {"x", "w"}},       {"Slice", {"x", "w", "w", "axes"}}};
  for (const auto& [op, inputs] : ops)
    for (const std::int64_t axis : {0, 1, -2, -3}) EXPECT_EQ(opens(op.c_str(), inputs, axis), axis % 3 != 0) << op << axis;
  EXPECT_TRUE(opens("Add", {"x", "x"}));
  EXPECT_FALSE(opens("Add", {"x", "t"}));
  EXPECT_FALSE(opens("MatMul", {"w", "t"}));
  for (const char* op : {"ReduceMax", "DynamicQuantizeLinear", "RandomNormalLike"}) EXPECT_FALSE(opens(op, {"x"})) << op;
}

}  // namespace
}  // namespace tideline
