// PlanAnswer for programs: docs/internals/formats/plan-output.md has the keys. Those of models, and of tables of either version,
// are what they always were.
#include <algorithm>
#include <array>

#include <nlohmann/json.hpp>

#include "planning/choose/plan_answer.h"
#include "planning/choose/second_split.h"

namespace tideline {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::array kKinds{"native", "split", "pair", "route", "given", "exit", "cut"};

template <typename T>
Json or_null(const std::optional<T>& value) {
  return value ? Json(*value) : Json(nullptr);
}
Json or_null(const std::string& text) { return text.empty() ? Json(nullptr) : Json(text); }

Json segments_json(const Plan& plan) {
  Json list = Json::array();
  for (const PlanSegment& segment : plan.segments)
    list.push_back({{"node", segment.node}, {"first_block", segment.first_block}, {"last_block", segment.last_block}});
  return list;
}

Json times_json(const Estimate& estimate) {
  Json json{{"latency_ms", estimate.latency.count()},
            {"compute_ms", estimate.compute.count()},
            {"transfer_ms", estimate.transfer.count()}};
  if (!estimate.to_the_end) return json;
  json["longest_ms"] = estimate.to_the_end->latency_ms();
  for (const GateEstimate& gate : estimate.gates)
    json["gates"].push_back(
        {{"gate", gate.exit}, {"node", gate.node}, {"share", gate.share}, {"latency_ms", gate.latency.count()}});
  return json;
}

Json values_json(const Values& values) {
  return {{"latency_ms", values.latency_ms},
          {"energy_j", values.energy_j},
          {"period_ms", values.period_ms},
          {"upload_bytes", values.upload_bytes},
          {"accuracy", values.accuracy}};
}

Json stages_json(const Estimate& estimate) {
  Json list = Json::array();
  for (const StageEstimate& stage : estimate.stages)
    list.push_back({{"node", stage.node},
                    {"first_block", stage.has_segment ? Json(stage.first_block) : Json(nullptr)},
                    {"last_block", stage.has_segment ? Json(stage.last_block) : Json(nullptr)},
                    {"compute_ms", stage.compute.count()},
                    {"memory_bytes", stage.memory_bytes},
                    {"at", stage.at}});
  return list;
}

Json hops_json(const Estimate& estimate) {
  Json list = Json::array();
  for (const HopEstimate& hop : estimate.hops)
    list.push_back({{"from", hop.from},
                    {"to", hop.to},
                    {"bytes", hop.bytes},
                    {"result_bytes", hop.result_bytes},
                    {"rtt_ms", hop.rtt.count()},
                    {"forward_ms", hop.forward.count()},
                    {"back_ms", hop.back.count()},
                    {"overhead_ms", hop.overhead.count()},
                    {"codec", hop.codec},
                    {"back_codec", hop.back_codec},
                    {"coding_ms", hop.coding.count()},
                    {"total_ms", hop.total().count()}});
  return list;
}

// The keys that tables answer with too, beside those of models.
Json shared_json(const PlanAnswer& answer, const Candidate& one) {
  const Plan& plan = one.plan;
  Json devices = Json::array();
  for (const PlanSegment& segment : plan.segments)
    for (std::uint32_t block = segment.first_block; block <= segment.last_block; ++block) devices.push_back(segment.node);
  // The exit's number in model.yaml, as tables have it.
  Json exit;
  const std::vector<ExitProfile>& exits = answer.profile().exits;
  for (std::size_t i = 0; i < exits.size() && exit.is_null(); ++i)
    if (exits[i].output == plan.exit) exit = i;
  const std::vector<std::string> raw(plan.route.empty() ? 0 : plan.route.size() - 1, "raw");
  Json json{{"device", std::move(devices)},
            {"codec", plan.codecs.empty() ? raw : plan.codecs},
            {"exit", std::move(exit)},
            {"exit_output", or_null(plan.exit)}};
  if (!plan.variant.empty()) json["variant"] = plan.variant;
  json.update(values_json(one.values));
  json["output_error"] = one.values.output_error;
  return json;
}

// In the order of the file; ops that an exit does not need are left out at the end, and null where others follow them in the
// file.
Json in_file_order(const Table& table, const TableWalk& walk, const std::vector<std::uint32_t>& of_ops) {
  const std::vector<std::uint32_t> steps = steps_of(table, walk.exit);
  std::vector<Json> list(table.order.size());
  for (std::size_t i = 0; i < of_ops.size(); ++i) list[table.order[steps[i]]] = of_ops[i];
  while (!list.empty() && list.back().is_null()) list.pop_back();
  return list;
}

// Of a table of version 1: a number for everything on one device.
Json placement_json(const PlanAnswer& answer, const Candidate& one) {
  const TableWalk& walk = one.walk->walk;
  const bool is_native = one.kind == Candidate::Kind::kNative;
  Json json{{"device", is_native ? Json(walk.devices[0]) : in_file_order(answer.table, walk, walk.devices)}};
  json.update(times_json(one.estimate));
  return json;
}

Json walk_json(const PlanAnswer& answer, const Candidate& one) {
  const WalkPlan& plan = *one.walk;
  Json json{{"planner", plan.planner},
            {"device", in_file_order(answer.table, plan.walk, plan.walk.devices)},
            {"route", plan.walk.route},
            {"codec", one.plan.codecs},
            {"exit", or_null(plan.walk.exit)}};
  json.update(values_json(one.values));
  json["compute_ms"] = plan.value.bill.compute_ms;
  json["transfer_ms"] = plan.value.bill.transfer_ms;
  json["at"] = in_file_order(answer.table, plan.walk, plan.walk.at);
  json["link"] = plan.walk.links;
  for (std::size_t device = 0; device < answer.table.devices.size(); ++device)
    json["device_energy_j"].push_back(plan.value.bill.energy_j(device));
  json["do_not_split"] = one.plan.segments.size() == 1;
  if (plan.walk.head_at) {
    json["exit_device"] = plan.walk.route[*plan.walk.head_at];
    json["exit_at"] = *plan.walk.head_at;
  }
  if (plan.bound) json["bound"] = *plan.bound;
  return json;
}

Json would_win_json(const PlanAnswer& answer, std::size_t candidate) {
  if (!answer.what_if) return nullptr;
  Json list = Json::array();
  for (const WouldWin& change : answer.what_if->changes[candidate]) {
    const double factor = unit_factor(change.parameter);
    list.push_back({{"parameter", change.name},
                    {"now", change.now ? Json(factor * *change.now) : Json(nullptr)},
                    {"needed", factor * change.needed},
                    {"unit", unit_of(change.parameter)},
                    {"at", change.at_least ? "least" : "most"},
                    {"exact", change.is_exact},
                    {"text", change.text}});
  }
  return list;
}

// `split` is the best plan on several nodes, whether or not it cuts the network.
const char* kind_name(const PlanAnswer& answer, const Candidate& one) {
  if (one.plan.tiling) return "tiles";
  if (one.kind == Candidate::Kind::kCut && !is_second_split(answer, one)) return "split";
  return kKinds[static_cast<std::size_t>(one.kind)];
}

Json candidate_json(const PlanAnswer& answer, const Candidate& one) {
  Json json{{"kind", kind_name(answer, one)}};
  if (answer.is_placement) {
    if (one.kind == Candidate::Kind::kNative) json["name"] = one.plan.segments[0].node;
    json.update(placement_json(answer, one));
  } else if (answer.is_of_table()) {
    json["name"] = one.name;
    json.update(walk_json(answer, one));
  } else {
    json["label"] = description_of(one);
    json["route"] = one.plan.route;
    json["segments"] = segments_json(one.plan);
    json.update(times_json(one.estimate));
    json["stages"] = stages_json(one.estimate);
    json["hops"] = hops_json(one.estimate);
    json.update(shared_json(answer, one));
  }
  if (!answer.is_placement) {
    json["infeasible"] = or_null(one.ruled_out);
    json["chosen"] = one.is_chosen;
  }
  json["ties"] = one.is_tie;
  if (one.kind != Candidate::Kind::kRoute) return json;
  for (const std::string& node : one.via) {
    const std::vector<std::string>& devices = answer.table.devices;
    json["via"].push_back(answer.is_of_table() ? Json(std::find(devices.begin(), devices.end(), node) - devices.begin())
                                               : Json(node));
  }
  return json;
}

// What is said of a trade-off.
Json front_json(const PlanAnswer& answer) {
  Json json{{"planner", answer.front[0].plan.planner}, {"pareto", Json::array()}, {"energy_of", energy_of(answer)}};
  for (const Objective objective : answer.question.pareto) json["pareto"].push_back(to_string(objective));
  json["note"] = answer.stats.note;
  json["front"] = Json::array();
  for (const Candidate& one : answer.front) {
    if (answer.is_of_table()) {
      json["front"].push_back(walk_json(answer, one));
      continue;
    }
    Json entry{{"planner", one.plan.planner},
               {"label", description_of(one)},
               {"route", one.plan.route},
               {"segments", segments_json(one.plan)},
               {"estimate", times_json(one.estimate)}};
    entry.update(shared_json(answer, one));
    json["front"].push_back(std::move(entry));
  }
  return json;
}

// Before the candidates.
Json head_json(const PlanAnswer& answer) {
  if (answer.is_placement) {
    Json json{{"planner", answer.plan.planner}};
    json.update(placement_json(answer, answer));
    json["do_not_split"] = !answer.splits();
    return json;
  }
  if (answer.is_of_table()) {
    Json json = walk_json(answer, answer);
    json["objective"] = to_string(answer.question.objective);
    json["energy_of"] = energy_of(answer);
    json["note"] = answer.stats.note;
    return json;
  }
  Json json{{"planner", answer.plan.planner},
            {"result_to", answer.plan.result_to.place},
            {"route", answer.plan.route},
            {"segments", segments_json(answer.plan)},
            {"estimate", times_json(answer.estimate)},
            {"inner_cuts", answer.plan.inner_cuts},
            {"do_not_split", !answer.splits() && !answer.plan.tiling},
            {"made_up_inputs", answer.inputs.made_up_inputs},
            {"best_split_loss_ms", nullptr}};
  const Candidate* split = best_split_of(answer);
  if (answer.plan.tiling) json["tiling"] = Json::parse(write_plan(answer.plan))["tiling"];
  if (!answer.splits() && split != nullptr)
    json["best_split_loss_ms"] = (split->estimate.latency - answer.estimate.latency).count();
  json.update(shared_json(answer, answer));
  json["objective"] = to_string(answer.question.objective);
  json["energy_of"] = energy_of(answer);
  if (const auto limit = answer.question.limits.leakage)
    json["leakage"] = {{"limit", *limit}, {"keep_on_source", answer.question.private_blocks}};
  json["stages"] = stages_json(answer.estimate);
  json["hops"] = hops_json(answer.estimate);
  json["ties"] = std::any_of(answer.candidates.begin(), answer.candidates.end(),
                             [](const Candidate& one) { return one.is_tie && one.kind != Candidate::Kind::kRoute; });
  return json;
}

Json tiles_json(const TileOffer& offer) {
  return {{"grid", offer.neurons ? "neurons" : fmt::format("{}x{}", offer.grid.rows, offer.grid.columns)},
          {"last_block", offer.last_block},
          {"nodes", offer.nodes},
          {"latency_ms", offer.latency.count()},
          {"in_tiles_ms", offer.in_tiles.count()},
          {"bytes_each", offer.bytes_each},
          {"bytes_behind", offer.bytes_behind},
          {"command", command_of(offer)}};
}

Json why_not_json(const std::vector<LimitReport>& report) {
  const std::string message = describe(report);
  const std::string_view code = to_string(ErrorCode::kInfeasible);
  Json json{{"ok", false}, {"code", code}, {"message", message}, {"error", {{"code", code}, {"message", message}}}};
  json["limits"] = Json::array();
  for (const LimitReport& entry : report)
    json["limits"].push_back({{"quantity", entry.quantity},
                              {"limit", entry.quantity == "memory" ? Json(nullptr) : Json(entry.limit)},
                              {"alone", or_null(entry.alone)},
                              {"clashes", entry.clashes}});
  return json;
}

Json compared_json(const PlanAnswer& answer) {
  const Objective objective = answer.question.objective;
  Json list = Json::array();
  for (std::size_t i = 0; i < answer.given.size(); ++i) {
    const Candidate& one = answer.given[i];
    Json entry{{"file", answer.given_files[i]}, {"label", description_of(one)}};
    entry.update(values_json(one.values));
    entry["difference"] = one.values.of(objective) - answer.values.of(objective);
    entry["infeasible"] = or_null(one.ruled_out);
    list.push_back(std::move(entry));
  }
  return list;
}

Json json_of(const PlanAnswer& answer) {
  if (!answer.why_not.empty()) {
    Json json = why_not_json(answer.why_not);
    if (answer.tiles) json["tiles"] = tiles_json(*answer.tiles);
    return json;
  }
  if (!answer.front.empty()) return front_json(answer);
  Json json = head_json(answer);
  json["candidates"] = Json::array();
  for (std::size_t i = 0; i < answer.candidates.size(); ++i) {
    json["candidates"].push_back(candidate_json(answer, answer.candidates[i]));
    json["candidates"].back()["would_win_if"] = would_win_json(answer, i);
  }
  if (!answer.is_of_table()) json.update(correction_json(answer.slower, answer.correction));
  json["what_if_complete"] = answer.what_if.has_value() && answer.what_if->is_complete;
  for (const Candidate& pair : answer.pairs) json["pairs"].push_back(candidate_json(answer, pair));
  if (!answer.given.empty()) json["compared"] = compared_json(answer);
  if (answer.tiles && !answer.tiles->is_strips) json["tiles"] = tiles_json(*answer.tiles);
  if (answer.is_of_table()) return json;
  const PlannerStats& stats = answer.stats;
  json["stats"] = {{"considered", stats.considered}, {"pruned_memory", stats.pruned_memory}, {"note", stats.note}};
  json["model"] = {{"name", answer.profile().model_name},
                   {"sha256", answer.plan.model_sha256.hex()},
                   {"chain_sha256", answer.plan.chain_sha256.hex()},
                   {"blocks", answer.profile_of(answer.plan).blocks.size()}};
  return json;
}

}  // namespace

Json correction_json(const std::vector<HostFactor>& hosts, const std::optional<Correction>& correction) {
  Json json{{"hosts", Json::array()}, {"corrected_plan", nullptr}};
  for (const HostFactor& host : hosts) json["hosts"].push_back({{"node", host.node}, {"times_slower", host.factor}});
  if (correction)
    json["corrected_plan"] = {{"plan", Json::parse(write_plan(correction->plan))},
                              {"latency_ms", correction->latency.count()},
                              {"latency_ms_as_it_is", correction->as_it_is.count()}};
  return json;
}

std::string plan_json(const PlanAnswer& answer) { return json_of(answer).dump(2, ' ', false, Json::error_handler_t::replace); }

}  // namespace tideline
