// Goal: windows that arrive together share a call of the engine, and each keeps its own outcome.
// Method: an engine that counts single runs, and their results as the reference.
#include "core/platform/batch_scope.h"
#include "core/platform/files.h"
#include "models/load/compare.h"
#include "models/zoo/series.h"
#include "node/daemon/nodes_fixture.h"
#include "node/daemon/test_engine.h"

namespace tideline {
namespace {

class BatchesTest : public NodesTest {
 protected:
  void TearDown() override { nodes_.clear(); }
  Engine& engine_of(std::size_t /*node*/) override {
    if (!hooked_) hooked_ = std::make_unique<HookedEngine>(*engine_);
    return *hooked_;
  }
  std::unique_ptr<HookedEngine> hooked_;
  std::atomic<int> single_runs_ = 0;
};

TEST_F(BatchesTest, OneBadWindowFailsNoOther) {
  hooked_->before_run = [&](const RunOptions&) {
    ++single_runs_;
    return Status();
  };
  const std::string config = folder_ + "/model.yaml";
  ASSERT_TRUE(write_file_atomic(config, "input: {window: {length: 4}, fields: [a]}"));
  const std::string onnx = series_model("series-forecaster", {.fields = 1, .length = 4}, 1).value().onnx;
  LoadedModel loaded = load_model_bytes(onnx, "net", {.config = config}, {}).value();
  chain_ = loaded.chain;
  *model_ = std::move(loaded.model);
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(client.deploy(*model_, chain_, all_on("camera"), CancelToken(), {}, {{"camera", {.compute_ppm = 500'000}}}));
  const auto start = [&](float value) {
    const std::vector window(4, value);
    return client.start({{&loaded.sample[0].spec, std::as_bytes(std::span(window))}}, {}).value();
  };
  const auto is_batched = [&](const std::vector<float>& values) {
    single_runs_ = 0;
    std::vector<std::unique_ptr<ClusterClient::Ticket>> tickets(values.size());
    {
      const BatchScope together;
      std::ranges::transform(values, tickets.begin(), start);
    }
    for (std::size_t i = 0; i < values.size(); ++i) {
      const auto result = client.finish(*tickets[i]), alone = client.finish(*start(values[i]));
      EXPECT_EQ(result.has_value(), !std::isnan(values[i]));
      if (result) EXPECT_TRUE(compare(alone.value().outputs[0], result->outputs[0]).is_within_tolerance);
    }
    return single_runs_ < 2 * std::ssize(values);
  };
  ASSERT_TRUE(soon([&] { return is_batched({1, 2, 3, 4}); }));
  for (int n = 0; n < 5; ++n) is_batched({1, NAN, 3, 4});
}

}  // namespace
}  // namespace tideline
