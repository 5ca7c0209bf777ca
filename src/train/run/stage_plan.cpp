#include "train/run/stage_plan.h"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "train/pipeline/partition.h"
#include "train/run/stage_memory.h"

namespace tideline::train {
namespace {

bool takes_turns(const Job& job) { return job.strategy.name == "split-learning"; }

// Who the stages belong to when everybody is there.
std::vector<std::uint32_t> homes(const Job& job, std::uint32_t first, std::size_t stages) {
  if (takes_turns(job)) return {first, static_cast<std::uint32_t>(job.workers - 1)};
  std::vector<std::uint32_t> workers(stages);
  std::iota(workers.begin(), workers.end(), 0U);
  return workers;
}

Result<StagePlan> plan_of_stated_cuts(const Job& job, std::span<const BlockForm> forms, std::uint32_t first,
                                      std::span<const std::uint32_t> able) {
  const std::vector<std::uint32_t>& cuts = job.strategy.cuts;
  if (cuts.back() >= forms.size())
    return Error{ErrorCode::kInvalidArgument, fmt::format("the model has cuts 1 to {} between its blocks, and the job names {}",
                                                          forms.size() - 1, cuts.back())};
  if (const std::uint32_t least = least_first_blocks(forms); cuts.front() < least)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("the blocks before cut {} have no weights, so raw samples would be sent: begin with cut {} or a later one",
                    cuts.front(), least)};
  const bool has_replicas = !job.strategy.replicas.empty();
  const ReplicatedStages row{has_replicas ? job.strategy.replicas : std::vector<std::uint32_t>(cuts.size() + 1, 1)};
  const std::vector<std::uint32_t> home = homes(job, first, row.members());
  const auto is_able = [&](std::uint32_t worker) { return std::binary_search(able.begin(), able.end(), worker); };
  std::vector<std::uint32_t> spare;
  for (const std::uint32_t worker : able)
    if (!takes_turns(job) && std::find(home.begin(), home.end(), worker) == home.end()) spare.push_back(worker);
  StagePlan plan{.workers = {first}, .cuts = {}, .replicas = {1}};
  for (std::size_t stage = 1; stage < row.stages(); ++stage) {
    std::uint32_t there = 0;
    for (std::size_t member = row.first_of(stage); member < row.first_of(stage) + row.replicas[stage]; ++member) {
      std::uint32_t worker = home[member];
      if (!is_able(worker)) {
        if (spare.empty()) continue;
        worker = spare.front();
        spare.erase(spare.begin());
      }
      plan.workers.push_back(worker);
      ++there;
    }
    // With nobody there or to spare its blocks go to the stage before.
    if (there == 0) continue;
    plan.cuts.push_back(cuts[stage - 1]);
    plan.replicas.push_back(there);
  }
  if (!has_replicas) plan.replicas.clear();
  return plan;
}

// One after the other, so that it is the sum that counts. 0 if no cut fits.
std::uint32_t best_split(const PartitionQuestion& question) {
  double best = 0;
  std::uint32_t cut = 0;
  for (std::uint32_t end = 1; end < question.layers.size(); ++end) {
    if (question.fits && !(question.fits({0, end, 1, 0}) && question.fits({end, question.layers.size(), 1, 1}))) continue;
    double takes = 2 * question.layers[end - 1].output_bytes / question.bytes_per_s;
    for (std::size_t l = 0; l < question.layers.size(); ++l)
      takes += question.layers[l].seconds * question.slowness[l < end ? 0 : 1];
    if (cut == 0 || takes < best) best = takes, cut = end;
  }
  return cut;
}

Status check_memory(const Job& job, std::span<const BlockForm> forms, const StagePlan& plan, std::span<const Bytes> memory) {
  const StageMemory needs(job, forms);
  const ReplicatedStages row = plan.row();
  for (std::size_t member = 0; member < plan.workers.size(); ++member) {
    const std::size_t stage = row.stage_of(member);
    const BlockRange range = stage_blocks(plan.cuts, stage, forms.size());
    const Bytes needed = needs.of(range, row.replicas[stage], row.members() - row.first_of(stage));
    if (const std::uint32_t worker = plan.workers[member]; needed > memory[worker])
      return Error{ErrorCode::kInfeasible,
                   fmt::format("the stage between cuts {} and {} needs about {} of memory, and worker {} has {}: change "
                               "`cuts` or lower `batch`",
                               range.first, range.end, format_bytes(needed), worker, format_bytes(memory[worker]))};
  }
  return {};
}

// The better of two variants: machines of different speeds, or stages with replicas.
Result<Partition> best_partition(PartitionQuestion question, bool may_replicate) {
  auto chain = partition_pipeline(question);
  if (!may_replicate || (!chain && chain.error().code != ErrorCode::kInfeasible)) return chain;
  // Replicas wait for each other: all count as slow as the slowest.
  const double slowest = std::ranges::max(question.slowness);
  for (PipelineLayer& layer : question.layers) layer.seconds *= slowest;
  question.slowness.clear();
  question.replicate = question.is_first_single = true;
  auto replicated = partition_pipeline(question);
  return replicated && (!chain || replicated->period_s < chain->period_s) ? replicated : chain;
}

}  // namespace

Result<StagePlan> plan_stages(const Job& job, std::span<const BlockForm> forms, const StageTimes& times, std::uint32_t first,
                              std::span<const std::uint32_t> able, std::span<const Bytes> memory) {
  if (!job.strategy.cuts.empty()) {
    TIDELINE_TRY(StagePlan plan, plan_of_stated_cuts(job, forms, first, able));
    if (!memory.empty()) TIDELINE_CHECK_OK(check_memory(job, forms, plan, memory));
    return plan;
  }
  std::vector<std::uint32_t> workers{first};
  for (const std::uint32_t worker : able)
    if (takes_turns(job) ? worker == job.workers - 1 : worker != first) workers.push_back(worker);
  const std::size_t parts = job.strategy.numbers.contains("micro_batches") ? job.strategy.count("micro_batches") : 1;
  const auto rows = static_cast<double>((job.strategy.batch + parts - 1) / parts);
  PartitionQuestion question{
      .machines = static_cast<std::uint32_t>(workers.size()), .bytes_per_s = times.bytes_per_s, .replicate = false};
  for (const std::uint32_t worker : workers) question.slowness.push_back(times.slowness[worker]);
  // The first blocks are one layer: whatever happens they stay together.
  const std::uint32_t together = least_first_blocks(forms);
  for (std::uint32_t block = 0; block < forms.size(); ++block) {
    const auto parameter_bytes = static_cast<double>(count_of(forms[block].parameters) * sizeof(float));
    const PipelineLayer layer{times.seconds[block], rows * static_cast<double>(forms[block].width * sizeof(float)),
                              parameter_bytes};
    if (block > 0 && block < together)
      question.layers.back() = {question.layers.back().seconds + layer.seconds, layer.output_bytes,
                                question.layers.back().parameter_bytes + parameter_bytes};
    else
      question.layers.push_back(layer);
  }
  const auto cut_at = [&](std::size_t layer) { return static_cast<std::uint32_t>(layer) + together - 1; };
  const StageMemory needs(job, forms);
  if (!memory.empty())
    question.fits = [&](const PipelineStage& stage) {
      const Bytes needed = needs.of({stage.first == 0 ? 0 : cut_at(stage.first), cut_at(stage.end)}, stage.replicas,
                                    workers.size() - stage.machine);
      return std::ranges::all_of(std::span(workers).subspan(stage.machine, stage.replicas),
                                 [&](std::uint32_t worker) { return needed <= memory[worker]; });
    };
  if (const std::uint32_t split = takes_turns(job) && workers.size() == 2 ? best_split(question) : 0; split > 0)
    return StagePlan{workers, {cut_at(split)}};
  const auto partition = best_partition(question, job.strategy.name == "pipedream");
  if (!partition && partition.error().code == ErrorCode::kInfeasible)
    return Error{ErrorCode::kInfeasible,
                 fmt::format("the model needs about {} of memory, and no cuts fit it into the workers that are up ({}): "
                             "add workers or lower `batch`",
                             format_bytes(needs.of({0, cut_at(question.layers.size())}, 1, 1)), workers.size())};
  if (!partition) return partition.error();
  StagePlan plan;
  for (const PipelineStage& stage : partition->stages) {
    for (std::uint32_t replica = 0; replica < stage.replicas; ++replica) plan.workers.push_back(workers[stage.machine + replica]);
    if (stage.first > 0) plan.cuts.push_back(cut_at(stage.first));
    plan.replicas.push_back(stage.replicas);
  }
  if (plan.workers.size() == plan.replicas.size()) plan.replicas.clear();
  return plan;
}

}  // namespace tideline::train
