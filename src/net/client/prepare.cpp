// The first half of deploying a plan: its segments go to their nodes, and its stages become what the nodes are told.
#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "core/base/refusals.h"
#include "core/codec/video.h"
#include "models/model/hub_origin.h"
#include "models/model/streamed.h"
#include "models/output/score_margin.h"
#include "net/client/client.h"
#include "net/client/reach.h"
#include "net/client/shared_results.h"
#include "net/client/stage_cache.h"
#include "net/client/uploads.h"
#include "net/wire/string_tensors.h"
#include "planning/plan/program.h"

namespace tideline {
namespace {

std::vector<std::string> names_of(const Cut& cut) {
  std::vector<std::string> names;
  for (const TensorSpec& tensor : cut.tensors) names.push_back(tensor.name);
  return names;
}

// Another chain may get the address of a destroyed one, so the rest must tell segments apart. A chain's hash does not: it omits
// state and open sizes, and a fleet gives chains of one structure their profile's hash, whichever outputs they select.
std::string upload_key(const Model& model, const Chain& chain, std::uint32_t first, std::uint32_t last) {
  std::string key = fmt::format("{} {} {} {} {} {} ", fmt::ptr(&chain), model.sha256().hex(), chain.sha256.hex(), first, last,
                                chain.state.size());
  const auto add = [&](const TensorSpec& spec) { key += fmt::format("{}:{} {} ", spec.name.size(), spec.name, describe(spec)); };
  for (const TensorId input : model.graph().inputs) add(model.graph().tensor(input).spec);
  for (std::uint32_t cut = first; cut <= last + 1; ++cut) std::ranges::for_each(chain.cuts[cut].tensors, add);
  return sha256(key).hex();
}

// The largest ending that the answer to the stage's call may have: gates behind it, up to the stage that goes on with the answer.
std::uint8_t early_answers(const Program& program, const ProgramStage& calling) {
  std::uint32_t most = 0;
  for (std::uint32_t i = calling.id + 1; i < program.stages.size(); ++i) {
    const ProgramStage& stage = program.stages[i];
    if (stage.from == ProgramStage::From::kAnswer && stage.after == calling.id) break;
    for (const ProgramGate& gate : stage.gates) most = std::max(most, gate.exit + 1);
  }
  return static_cast<std::uint8_t>(most);
}

// The caches of the stages that the call leads to.
std::vector<GatedCache> caches_behind(const Program& program, const std::vector<GatedCache>& caches,
                                      const ProgramStage& calling) {
  std::vector<GatedCache> behind;
  for (std::uint32_t i = calling.id + 1; i < program.stages.size(); ++i) {
    const ProgramStage& stage = program.stages[i];
    if (stage.from == ProgramStage::From::kAnswer && stage.after == calling.id) break;
    for (const std::uint32_t cache : stage.caches) behind.push_back(caches[cache]);
  }
  return behind;
}

}  // namespace

class ClusterClient::Preparation {
 public:
  Preparation(ClusterClient& client, const Model& model, const Chain& chain, const ProgramShape& shape, bool has_weak_boxes,
              const CancelToken& cancel, const Progress& progress, DeployReport& report)
      : client_(client),
        model_(model),
        chain_(chain),
        shape_(shape),
        exits_(shape.exits),
        caches_(shape.caches),
        has_weak_boxes_(has_weak_boxes),
        cancel_(cancel),
        progress_(progress),
        report_(report) {}

  Result<std::shared_ptr<Deployed>> prepare(const Program& program, const NodeShares& shares, std::uint16_t sent,
                                            const Staying& staying) {
    next_->answer = chain_.cuts.back().tensors;
    if (!chain_.output_steps.empty()) next_->answers = chain_.output_steps.back().kind;
    for (const GatedExit& exit : exits_) next_->endings.push_back(exit.chain->cuts.back().tensors);
    std::map<std::string, std::size_t> parts;
    const std::vector<Way> ways = ways_of(program);
    for (const ProgramStage& stage : program.stages) {
      next_->roots.push_back(stage.from == ProgramStage::From::kAnswer ? next_->roots[stage.after] : stage.id);
      // lower() knows them all.
      const Codec codec_in = stage.id == 0 ? Codec{} : find_hop_codec(program.stages[stage.id - 1].codec).value();
      const Codec codec_out = find_hop_codec(stage.codec).value();
      // What only hands an answer back needs no stage: a node does that by itself.
      if (stage.from == ProgramStage::From::kAnswer && stage.then == ProgramStage::Then::kAnswer && !stage.blocks &&
          stage.inputs == stage.outputs && codec_in == codec_out && !stage.keeps_answer)
        continue;
      const auto [part, fresh] = parts.try_emplace(stage.node, next_->parts.size());
      if (fresh) next_->parts.push_back({ways[stage.id], {}});
      const Way& at = next_->parts[part->second].way;
      wire::ProgramStage told{.id = stage.id, .inputs = stage.inputs, .outputs = stage.outputs};
      told.codec_in = as_received(codec_in);
      told.codec_out = codec_out;
      told.keeps_answer = stage.keeps_answer;
      if (stage.keeps_answer) {
        next_->keeper = at;
        told.sent_outputs = sent;
      }
      if (stage.blocks) told.kept_inputs = staying.inputs;
      if (stage.blocks && staying.sent > 0) {
        next_->keeper = at;
        told.keeps_answer = true;
        told.sent_outputs = sent = staying.sent;
      }
      told.on_answer = stage.from == ProgramStage::From::kAnswer;
      told.after = told.on_answer ? stage.after : 0;
      told.calls = stage.then == ProgramStage::Then::kCall;
      if (told.calls) {
        told.next = stage.next;
        told.next_node = stage.next_node;
        told.next_address = to_string(client_.address_over(client_.cluster_.links[stage.link]));
        told.early_answers = early_answers(program, stage);
        told.hears_caches = !caches_behind(program, caches_, stage).empty();
      }
      if (stage.blocks || !stage.caches.empty()) TIDELINE_CHECK_OK(place_blocks(at, program, stage, told));
      if (!told.segment && told.gates.empty() && codec_in == codec_out) told.codec_out = told.codec_in;
      told.share = share_of(shares, stage.node, told);
      next_->parts[part->second].stages.push_back(std::move(told));
    }
    if (next_->keeper) {
      const auto kept = next_->answer.begin() + sent;
      next_->outputs.assign(next_->answer.begin(), kept);
      next_->outputs.push_back(wire::Receipt::spec());
      next_->answer.erase(next_->answer.begin(), kept);
    }
    if (program.result_to == ResultTo::kSource && !next_->keeper) next_->outputs = next_->answer;
    const bool has_text = std::ranges::count(chain_.cuts.front().tensors, DType::kString, &TensorSpec::dtype) > 0;
    if (has_text || takes_any_size(model_.graph(), chain_))
      for (const TensorSpec& input : chain_.cuts.front().tensors) next_->planned_input_bytes += work_bytes(input);
    next_->inputs = program.stages.front().inputs;
    return next_;
  }

 private:
  // By stage: the calls that lead a request to it.
  std::vector<Way> ways_of(const Program& program) const {
    std::vector<Way> ways(program.stages.size());
    ways.front().peer = static_cast<std::size_t>(client_.cluster_.source);
    for (const ProgramStage& stage : program.stages) {
      if (stage.from == ProgramStage::From::kAnswer) ways[stage.id] = ways[stage.after];
      if (stage.then == ProgramStage::Then::kCall)
        ways[stage.next] = client_.extended(ways[stage.id], client_.cluster_.links[stage.link]);
    }
    // A message cannot be forwarded as far as a request can travel.
    for (Way& way : ways)
      if (way.via.size() > limits::kForwardHopsMax) way = client_.ways_[way.destination()];
    return ways;
  }

  // Between the gates and behind the last of them.
  Status place_blocks(const Way& at, const Program& program, const ProgramStage& stage, wire::ProgramStage& told) {
    const std::uint32_t answered = cut_behind(program, answering_stage(program, stage));
    const std::uint32_t leaving = cut_behind(program, stage.id);
    std::uint32_t done = stage.blocks ? stage.blocks->first : leaving;
    const auto up_to = [&](std::uint32_t end, std::optional<Sha256>& segment) -> Status {
      if (end == done) return {};
      TIDELINE_TRY(segment, place(at, chain_, done, end - 1, next_->answer));
      done = end;
      return {};
    };
    auto cache = stage.caches.begin();
    const auto place_caches = [&](std::uint32_t until) -> Status {
      for (; cache != stage.caches.end() && caches_[*cache].after <= until; ++cache) {
        wire::StageGate gate{.ending = 0};
        TIDELINE_CHECK_OK(up_to(caches_[*cache].after, gate.before));
        gate.tensors = names_of(chain_.cuts[caches_[*cache].after]);
        gate.cache = stage_cache_of(caches_[*cache], chain_, chain_.cuts[answered], exits_);
        gate.cache->number = static_cast<std::uint8_t>(*cache);
        if (const GatedCache& own = caches_[*cache]; !own.shared.empty())
          gate.cache->shared = wire::SharedCache{own.shared, shared_results_id(program, shape_, stage, *cache), own.member};
        told.gates.push_back(std::move(gate));
      }
      return {};
    };
    for (const ProgramGate& asked : stage.gates) {
      TIDELINE_CHECK_OK(place_caches(asked.after));
      wire::StageGate gate;
      TIDELINE_CHECK_OK(up_to(asked.after, gate.before));
      gate.tensors = names_of(chain_.cuts[asked.after]);
      TIDELINE_CHECK_OK(place_head(at, asked, gate));
      told.gates.push_back(std::move(gate));
    }
    TIDELINE_CHECK_OK(place_caches(leaving));
    return up_to(leaving, told.segment);
  }

  Status place_head(const Way& at, const ProgramGate& asked, wire::StageGate& gate) {
    const GatedExit& exit = exits_[asked.exit];
    const Chain& chain = *exit.chain;
    std::vector<TensorSpec>& answer = next_->endings[asked.exit];
    gate.ending = static_cast<std::uint8_t>(asked.exit + 1);
    TIDELINE_TRY(gate.head, place(at, chain, asked.after, chain.output_cut() - 1, answer));
    gate.scores = names_of(chain.cuts[chain.output_cut()]);
    gate.measure = static_cast<std::uint8_t>(exit.rule.measure);
    gate.is_probability = exit.is_probability;
    gate.threshold = exit.rule.threshold;
    for (const ExitRule::OfClass& one : exit.rule.classes) gate.classes.push_back({one.index, one.threshold});
    if (chain.output_steps.empty()) return {};
    TIDELINE_TRY(gate.finish, place(at, chain, chain.output_cut(), chain.block_count() - 1, answer));
    gate.outputs = asked.outputs;
    return {};
  }

  // These blocks as a segment on the node. `answer` gets the shapes of what they make of it: the cut has those that were measured
  // once, and the segment knows which of them only a run tells.
  Result<Sha256> place(const Way& at, const Chain& chain, std::uint32_t first, std::uint32_t last,
                       std::vector<TensorSpec>& answer) {
    TIDELINE_TRY(const Uploads::Extracted segment, provide(at, chain, first, last));
    for (const TensorSpec& made : segment.outputs)
      for (TensorSpec& output : answer)
        if (output.name == made.name) output = made;
    ++report_.segments;
    return segment.hash;
  }

  // Of the clients that need the same segment on a node, one extracts and uploads it.
  Result<Uploads::Extracted> provide(const Way& at, const Chain& chain, std::uint32_t first, std::uint32_t last) {
    Uploads& uploads = client_.transport_.shared<Uploads>();
    std::optional<Chain> lowered;
    if (const auto threshold = threshold_of(chain.output_steps);
        has_weak_boxes_ && threshold && threshold->margin > 0 && last >= chain.output_cut())
      lowered.emplace(chain).output_steps = with_weak_boxes(chain.output_steps);
    const std::string key =
        upload_key(model_, chain, first, last) + write_output_steps(lowered ? lowered->output_steps : chain.output_steps);
    const std::string node_key = key + client_.cluster_.nodes[at.destination()].name;
    std::shared_ptr<void> claim;
    while (!claim) {
      if (cancel_.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      if (auto known = uploads.find(key)) {
        const auto missing = client_.reach(at, {kNoDeadline, cancel_}, [&](Peer& target, const Peer::Path& via) {
          auto reply = target.missing_segments({known->hash}, {deadline_in(client_.timeout_), cancel_}, via);
          if (!reply && !via.empty() && reply.error().code == ErrorCode::kDeadlineExceeded)
            reply = with_context(with_node(reply.error(), via.back().node),
                                 fmt::format("node '{}', or a node on the route to it, cannot be reached", via.back().node));
          return reply;
        });
        TIDELINE_CHECK_OK(missing);
        if (missing->empty()) return std::move(*known);
      }
      claim = uploads.claim_or_wait(node_key, cancel_);
    }
    if (const auto known = uploads.find(node_key))
      (void)cancel_.wait_for(std::max<Nanos>(Nanos(0), known->resumable_at - std::chrono::steady_clock::now()));
    TIDELINE_TRY(const StreamedSegment segment, stream_segment(model_, lowered ? *lowered : chain, first, last));
    TIDELINE_TRY(const Sha256 hash, segment.bytes.hash());
    uploads.remember(key, {hash, segment.outputs});
    Result<Bytes> brought = client_.bring(at, hash, segment.bytes, cancel_, progress_, {}, hub_origin_of(model_));
    constexpr std::chrono::seconds kSessionEndTime{1};
    if (!brought && cancel_.cancelled()) uploads.remember(node_key, {hash, segment.outputs, deadline_in(kSessionEndTime)});
    TIDELINE_TRY(const Bytes pushed, std::move(brought));
    report_.segments_pushed += pushed > 0 ? 1 : 0;
    report_.bytes_pushed += pushed;
    return Uploads::Extracted{hash, segment.outputs};
  }

  ClusterClient& client_;
  const Model& model_;
  const Chain& chain_;
  const ProgramShape& shape_;
  const std::vector<GatedExit>& exits_;
  const std::vector<GatedCache>& caches_;
  const bool has_weak_boxes_;
  const CancelToken& cancel_;
  const Progress& progress_;
  DeployReport& report_;
  const std::shared_ptr<Deployed> next_ = std::make_shared<Deployed>();
};

Result<std::shared_ptr<ClusterClient::Deployed>> ClusterClient::prepare(const Model& model, const Chain& chain, const Plan& plan,
                                                                        const std::vector<GatedExit>& exits,
                                                                        const std::vector<GatedCache>& caches,
                                                                        const CancelToken& cancel, const Progress& progress,
                                                                        const NodeShares& shares, DeployReport& report,
                                                                        std::uint16_t sent, const Staying& staying) {
  ProgramShape shape = shape_of(chain);
  shape.exits = exits;
  shape.caches = caches;
  TIDELINE_TRY(const Program program, lower(plan, cluster_, shape));
  auto ready = Preparation(*this, model, chain, shape, plan.has_weak_boxes, cancel, progress, report)
                   .prepare(program, shares, sent, staying);
  if (ready) (*ready)->variant = plan.variant;
  return ready;
}

}  // namespace tideline
