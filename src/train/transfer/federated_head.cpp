#include "train/transfer/federated_head.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "models/compress/graph_edit.h"
#include "net/access/node_access.h"
#include "planning/cluster/monthly_budget.h"
#include "train/exits/head.h"
#include "train/files/own_config.h"
#include "train/hire/hire.h"
#include "train/run/coordinator.h"

namespace tideline::train {
namespace {

// Each step takes all images of a node, so all nodes take equally many steps. With batches, a large folder would count twice: by
// its weight in the mean and by its steps.
constexpr std::size_t kLocalEpochs = 5, kFederatedEpochs = 300;
// The learning rate is this over the number of features, which is the mean squared norm of a standardised sample.
constexpr double kRateTimesFeatures = 15;
constexpr double kFederatedWeightDecay = 0.03;

// Uneven folders take uneven times and give uneven updates, so no node is dropped for either.
Result<Job> federated_job(const Cluster& cluster, const Trunk& trunk, const InputSection& section,
                          const NewHeadRequest& request) {
  const std::size_t epochs = request.epochs > 0 ? request.epochs : kFederatedEpochs;
  TIDELINE_TRY(
      Job job,
      parse_job(fmt::format("version: 1\nmodel: trunk.onnx\ndata: {{train: {}, input: {}}}\nworkers: {}\nepochs: {}\nseed: {}\n"
                            "strategy: {{name: fedavg, batch: all, local_epochs: {}}}\n"
                            "optimiser: {{name: sgd, rate: {}, weight_decay: {}, schedule: cosine}}\n"
                            "deadlines: {{quorum: 1e-6, spread: 1e6, norm_factor: 0}}\n",
                            quoted_yaml("images:" + request.images), write_input_section(section), cluster.nodes.size(), epochs,
                            request.seed, std::min(epochs, kLocalEpochs),
                            std::min(1.0, kRateTimesFeatures / static_cast<double>(trunk.features)), kFederatedWeightDecay),
                "the head's job"));
  for (const Node& node : cluster.nodes) job.nodes.push_back(node.name);
  job.new_head = {.features = static_cast<std::size_t>(trunk.features), .holds_out = request.test_images.empty()};
  return job;
}

// What Standardiser::of() would give for the training samples of all nodes together.
Result<Standardiser> pooled(std::vector<Summary> summaries, std::size_t width) {
  std::erase_if(summaries, [&](const Summary& each) { return each.moments.size() != width + 1 || each.total().train == 0; });
  if (summaries.empty()) return Error{ErrorCode::kDisconnected, "all nodes were lost before the first round"};
  double samples = 0;
  for (const Summary& each : summaries) samples += static_cast<double>(each.total().train);
  Standardiser all{.mean = std::vector<float>(width)};
  for (const Summary& each : summaries) {
    const double share = static_cast<double>(each.total().train) / samples;
    for (std::size_t i = 0; i < width; ++i) all.mean[i] += static_cast<float>(share * each.moments[i]);
  }
  for (const Summary& each : summaries) {
    double offset = 0;
    for (std::size_t i = 0; i < width; ++i) offset += std::pow(each.moments[i] - all.mean[i], 2);
    all.variance +=
        static_cast<double>(each.total().train) / samples * (each.moments.back() + offset / static_cast<double>(width));
  }
  return all;
}

Result<std::string> head_with(std::span<const float> model, std::int64_t features, std::int64_t classes) {
  TIDELINE_TRY(const std::string untrained, make_head({features}, classes, 0));
  TIDELINE_TRY(onnx::ModelProto proto, compression::parse_onnx(untrained));
  const auto weights = static_cast<std::size_t>(classes * features);
  compression::set_floats(*proto.mutable_graph(), "fc.weight", {classes, features}, model.first(weights));
  compression::set_floats(*proto.mutable_graph(), "fc.bias", {classes},
                          model.subspan(weights, static_cast<std::size_t>(classes)));
  return proto.SerializeAsString();
}

// A node that was lost has trained, but has not tested the result.
void count_nodes(const Job& job, const TrainReport& report, const std::vector<Summary>& at_start, FederatedHead& head) {
  for (std::size_t worker = 0; worker < job.workers; ++worker) {
    Summary own = report.summaries[worker];
    const bool has_finished = !own.classes.empty();
    if (!has_finished)
      for (const Summary::Class& each : at_start[worker].classes) own.classes.push_back({.train = each.train});
    own.classes.resize(head.classes.size());
    head.summary.add(own);
    const Summary::Class total = own.total();
    head.federation.nodes.push_back({{job.nodes[worker], total.train, total.test, total.correct}, own.left_out, has_finished});
  }
  Bytes sent = 0, updates = 0;
  for (const RoundRecord& round : report.rounds) {
    sent += round.bytes_up;
    updates += round.workers;
  }
  head.federation.rounds = report.rounds.size();
  head.federation.update_bytes = sent / std::max<Bytes>(updates, 1);
}

}  // namespace

Result<FederatedHead> train_federated_head(const Trunk& trunk, const InputSection& section,
                                           const std::vector<std::string>& test_classes, const NewHeadRequest& request,
                                           const Control& control) {
  TIDELINE_TRY(const Cluster cluster, load_cluster(request.cluster));
  TIDELINE_CHECK_OK(check_no_monthly_budget(cluster));
  TIDELINE_TRY(Job job, federated_job(cluster, trunk, section, request));
  const auto transport = make_node_transport(request.access);
  TIDELINE_TRY(const auto hired, hire_workers(*transport, cluster, job, control.cancel));
  // The cluster may also list cameras and servers, which say that they do not train.
  const auto others =
      std::ranges::count(hired->absent(), ErrorCode::kUnsupported, [](const auto& each) { return each.second.code; });
  job.deadlines.quorum = request.quorum * (1 - static_cast<double>(others) / static_cast<double>(job.workers));

  FederatedHead head{.federation = {.trunk_bytes = trunk.onnx.size()}};
  const std::size_t width = job.new_head->features;
  // The model gets its size once the classes are known.
  TrainOptions options{
      .transport = *transport, .workers = hired->addresses(), .model_file = trunk.onnx, .cancel = control.cancel};
  options.nodes = hired->nodes();
  options.absent = hired->absent();
  options.find_again = [&](std::uint32_t worker) { return hired->find_again(worker); };
  options.on_news = request.note;
  options.classes = test_classes;
  options.on_classes = [&](const std::vector<std::string>& classes) -> Status {
    TIDELINE_CHECK_OK(check_head_classes(classes, request.images));
    head.classes = classes;
    options.size = {.parameters = classes.size() * (width + 1), .buffers = width + 1};
    options.model.resize(options.size.all());
    request.note(fmt::format("sending the frozen model ({}) to the nodes, which run it once on each image",
                             format_bytes(trunk.onnx.size())));
    return {};
  };
  std::vector<Summary> at_start;
  options.on_summaries = [&](const std::vector<Summary>& summaries) -> Status {
    at_start = summaries;
    TIDELINE_TRY(head.standardiser, pooled(summaries, width));
    std::ranges::copy(head.standardiser.mean, &options.model[options.size.parameters]);
    options.model.back() = head.standardiser.scale();
    return {};
  };
  std::size_t rounds = 0;
  options.on_start = [&](std::uint64_t all) { rounds = all; };
  options.on_round = [&](const RoundRecord& round) {
    control.report({.what = "training", .done = round.round, .total = rounds});
  };
  const auto report = run_training(job, options);
  TIDELINE_CHECK_OK(control.check());
  if (!report) return report.error();
  TIDELINE_TRY(head.onnx, head_with(report->model, trunk.features, std::ssize(head.classes)));
  count_nodes(job, *report, at_start, head);
  return head;
}

}  // namespace tideline::train
