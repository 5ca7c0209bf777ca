// What a step of synchronous training takes beside what it must: the slowest worker's compute, and the bytes of the model and of
// its gradient over the link. Workers are threads with sockets and paced links of their own. Markdown.
//   step_bench FOLDER_OF_FASHION_MNIST [MODEL.onnx]     (LeNet-5 of the zoo without one)
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include <fmt/format.h>

#include "core/platform/files.h"
#include "models/zoo/zoo.h"
#include "train/hire/paced.h"
#include "train/learn/net_learner.h"
#include "train/run/worker.h"

using namespace tideline;
using namespace tideline::train;

namespace {

using Clock = std::chrono::steady_clock;

constexpr std::size_t kWorkers = 2;  // as many as a small machine has cores for
constexpr std::size_t kWarmUp = 5;
const Normalisation kBytes{0.2860F, 0.3530F};

// Notes how long its last gradient took.
class TimedLearner final : public Learner {
 public:
  TimedLearner(std::unique_ptr<Learner> inner, double& seconds) : inner_(std::move(inner)), seconds_(seconds) {}
  std::size_t samples() const override { return inner_->samples(); }
  std::span<float> parameters() override { return inner_->parameters(); }
  std::span<const float> gradients() override { return inner_->gradients(); }
  std::vector<compress::Layer> layers() const override { return inner_->layers(); }
  std::span<float> buffers() override { return inner_->buffers(); }
  Result<Batch> gradient(std::span<const std::uint32_t> rows, std::uint64_t seed) override {
    const auto start = Clock::now();
    auto batch = inner_->gradient(rows, seed);
    seconds_ = std::chrono::duration<double>(Clock::now() - start).count();
    return batch;
  }

 private:
  std::unique_ptr<Learner> inner_;
  double& seconds_;
};

double median(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return values[values.size() / 2];
}

Status run(const std::string& file, const std::shared_ptr<const DataSet>& data, std::size_t batch, double megabits,
           std::string_view compression, std::size_t rounds) {
  TIDELINE_TRY(
      const Job job,
      parse_job(fmt::format("version: 1\nmodel: m\ndata: {{train: npy:d}}\nworkers: {}\nstrategy: {{name: sync-sgd, batch: "
                            "{}}}\noptimiser: {{name: sgd, rate: 0.01}}\ncompression: {}\nrounds: {}\n",
                            kWorkers, batch, compression, kWarmUp + rounds),
                "job"));
  TIDELINE_TRY(const auto model, NetModel::load(file, "model", kBytes));
  const auto tcp = make_tcp_transport({});
  const double bytes_per_s = megabits * 1e6 / 8;
  std::vector<double> computed(kWorkers, 0);  // written before a worker answers, read after
  std::vector<std::unique_ptr<Listener>> listeners;
  std::vector<std::pair<Address, LinkShape>> links;
  std::vector<Address> addresses;
  for (std::size_t k = 0; k < kWorkers; ++k) {
    TIDELINE_TRY(auto listener, tcp->listen({"127.0.0.1", 0}));
    addresses.push_back(listener->address());
    links.emplace_back(addresses.back(), LinkShape{bytes_per_s, bytes_per_s, {}});
    listeners.push_back(std::move(listener));
  }
  const CancelToken cancel;
  std::vector<std::thread> threads;
  for (std::size_t k = 0; k < kWorkers; ++k)
    threads.emplace_back([&, k] {
      const auto make = [&, k](const Job&, std::uint32_t, const std::string& sent) -> Result<std::unique_ptr<Learner>> {
        TIDELINE_TRY(auto own, NetModel::load(sent, "model", kBytes));
        std::vector<std::uint32_t> rows;
        for (std::size_t row = k; row < data->size(); row += kWorkers) rows.push_back(static_cast<std::uint32_t>(row));
        TIDELINE_TRY(auto learner, make_net_learner(std::move(own), data, std::move(rows)));
        return std::unique_ptr<Learner>(std::make_unique<TimedLearner>(std::move(learner), computed[k]));
      };
      (void)run_worker({.transport = *tcp, .listener = *listeners[k], .make_learner = make, .cancel = cancel});
    });

  std::vector<double> took, compute, wire, ratios;
  const auto paced = make_paced_transport(*tcp, links);
  TrainOptions options{
      .transport = *paced, .workers = addresses, .model_file = file, .model = model->numbers(), .size = model->size()};
  options.on_round = [&](const RoundRecord& round) {
    if (round.round <= kWarmUp) return;
    const double slowest = *std::max_element(computed.begin(), computed.end());
    const double sending = static_cast<double>(round.bytes_up + round.bytes_down) / static_cast<double>(kWorkers) / bytes_per_s;
    took.push_back(1e3 * round.seconds);
    compute.push_back(1e3 * slowest);
    wire.push_back(1e3 * sending);
    ratios.push_back(round.seconds / (slowest + sending));
  };
  const auto report = run_training(job, options);
  if (!report) cancel.cancel();
  for (std::thread& thread : threads) thread.join();
  if (!report) return report.error();
  fmt::print("| {} | {} | {:.0f} Mbit/s | {:.2f} | {:.2f} | {:.2f} | **{:.3f}** |\n", compression, batch, megabits, median(took),
             median(compute), median(wire), median(ratios));
  std::fflush(stdout);
  return {};
}

Status run_all(const std::string& folder, const std::string& name) {
  std::string file;
  if (name.empty()) {
    TIDELINE_TRY(file, zoo_model("lenet5", 1));
  } else {
    TIDELINE_TRY(file, read_file(name, std::size_t{1} << 30));
  }
  TIDELINE_TRY(DataSet read, read_data("idx:" + folder + "/train"));
  const auto data = std::make_shared<const DataSet>(std::move(read));
  fmt::print(
      "| compression | batch | link | step (ms) | slowest compute | bytes / bandwidth | step over their sum |\n"
      "|---|---|---|---|---|---|---|\n");
  for (const double megabits : {100.0, 1000.0})
    for (const std::size_t batch : {std::size_t{32}, std::size_t{256}})
      TIDELINE_CHECK_OK(run(file, data, batch, megabits, "none", 60));
  return run(file, data, 32, 100, "one-bit", 60);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 2) {
    fmt::print(stderr, "step_bench FOLDER_OF_FASHION_MNIST [MODEL.onnx]\n");
    return 2;
  }
  const Status status = run_all(argv[1], argc > 2 ? argv[2] : "");
  if (!status) fmt::print(stderr, "{}\n", status.error().message);
  return status ? 0 : 1;
}
