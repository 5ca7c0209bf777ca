#include "node/daemon/stage.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "node/daemon/coding.h"
#include "node/daemon/gates.h"
#include "node/daemon/next_node.h"
#include "node/daemon/slow_engine.h"
#include "node/daemon/video_hop.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// A hand-over between threads takes some tens of microseconds.
constexpr double kBriefRunNs = 1e6;
constexpr double kTinyRunNs = 2e5;
// Nothing preempts a batch, and admission counts only one request of a task as running.
constexpr double kBatchRunNs = 2e6;
constexpr double kWorkerNsPerSecond = 1e9;

std::size_t index_of(const std::vector<std::string>& names, const std::string& name) {
  return static_cast<std::size_t>(std::find(names.begin(), names.end(), name) - names.begin());
}

Bytes known_bytes(const TensorSpec& spec) {
  const auto bytes = byte_size(spec.dtype, spec.shape);
  return bytes ? *bytes : 0;
}

}  // namespace

std::uint64_t TensorSet::total_bytes() const {
  std::uint64_t total = 0;
  for (const auto& piece : bytes) total += piece.size();
  return total;
}

Result<std::shared_ptr<Stage>> Stage::make(const wire::ProgramStage& program, std::shared_ptr<LoadedSegment> segment,
                                           std::shared_ptr<NextNode> next, ComputeSlot& slot, StageOptions options) {
  const auto mismatch = [&](const std::string& what) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("the segment does not fit its stage: {}", printable(what))};
  };
  std::shared_ptr<Stage> stage(new Stage(program, std::move(segment), std::move(next), slot, std::move(options)));
  std::vector<std::string> made;
  if (stage->segment_) {
    for (const TensorSpec& input : stage->segment_->inputs()) {
      const std::size_t at = index_of(program.inputs, input.name);
      if (at == program.inputs.size()) return mismatch(fmt::format("its input '{}' does not arrive", input.name));
      stage->session_inputs_.push_back(at);
    }
    for (const TensorSpec& output : stage->segment_->outputs()) made.push_back(output.name);
  }
  for (std::size_t kept = program.inputs.size() - program.kept_inputs; kept < program.inputs.size(); ++kept)
    if (std::find(stage->session_inputs_.begin(), stage->session_inputs_.end(), kept) == stage->session_inputs_.end())
      return mismatch(fmt::format("it does not read '{}', part of which this node must retain", program.inputs[kept]));
  for (const std::string& name : program.outputs) {
    if (std::count(program.outputs.begin(), program.outputs.end(), name) > 1)
      return mismatch(fmt::format("'{}' is listed as an output more than once", name));
    const std::size_t output = index_of(made, name);
    const std::size_t input = index_of(program.inputs, name);
    if (output < made.size())
      stage->output_sources_.push_back(static_cast<int>(output));
    else if (input < program.inputs.size())
      stage->output_sources_.push_back(-1 - static_cast<int>(input));
    else
      return mismatch(fmt::format("nothing produces '{}'", name));
  }
  stage->to_decode_.assign(program.inputs.size(), program.codec_in != program.codec_out);
  for (const std::size_t input : stage->session_inputs_) stage->to_decode_[input] = true;
  return stage;
}

std::shared_ptr<Stage> Stage::make_gated(const wire::ProgramStage& program, std::shared_ptr<StageGates> gates,
                                         std::shared_ptr<NextNode> next, ComputeSlot& slot, StageOptions options) {
  std::shared_ptr<Stage> stage(new Stage(program, nullptr, std::move(next), slot, std::move(options)));
  stage->gates_ = std::move(gates);
  return stage;
}

Status Stage::accepts(const wire::WireTensor& tensor) const {
  if (tensor.index >= program_.inputs.size())
    return Error{ErrorCode::kCorrupt, "a request names a tensor that its stage does not have"};
  const auto expected =
      program_.codec_in.is_raw() || tensor.dtype == DType::kString ? wire::Encoding::kRaw : wire::Encoding::kCoded;
  if (tensor.encoding != expected)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a tensor arrived {}, but the plan expects {}",
                             tensor.encoding == wire::Encoding::kRaw ? "raw" : "encoded", name_of(program_.codec_in))};
  return {};
}

TensorSpec Stage::empty_input(std::size_t input) const {
  const auto at = std::find(session_inputs_.begin(), session_inputs_.end(), input) - session_inputs_.begin();
  TensorSpec spec = segment_->inputs()[static_cast<std::size_t>(at)];
  for (std::int64_t& size : spec.shape) size = std::max<std::int64_t>(size, 0);
  return spec;
}

wire::StageTiming Stage::new_timing(const TensorSet& inputs) const {
  wire::StageTiming timing;
  timing.node = options_.node_name;
  timing.stage = program_.id;
  timing.input_bytes = inputs.total_bytes();
  return timing;
}

template <class Code>
Status Stage::timed(Code code, std::uint64_t& ns, SteadyTime deadline, const CancelToken& cancel) const {
  const Beginning began = Beginning::now();
  TIDELINE_CHECK_OK(code());
  if (options_.slowdown > 1)
    TIDELINE_CHECK_OK(stretch(began, computed_since(began), options_.slowdown, {.deadline = deadline, .cancel = &cancel}));
  // 0 says that there was nothing to do.
  ns += std::max<std::uint64_t>(1, nanoseconds(Clock::now() - began.at));
  return {};
}

Leave Stage::leave(SteadyTime now, std::uint64_t bytes) const {
  if (video() != nullptr && video()->encodes()) bytes = video()->recent_bytes();
  if (const auto link = booking().link()) return link->leave(now, static_cast<double>(bytes));
  // Who has no share of a link that others have shares of goes when it is free.
  const auto load = next_ ? options_.shares->load_of(next_->name()) : nullptr;
  return load ? leave_when_free(load, now, static_cast<double>(bytes)) : Leave{now};
}

bool Stage::may_overlap() const { return gates_ ? !gates_->keeps_state() : segment_ != nullptr; }

bool Stage::is_tiny() const { return is_brief() && last_run_ns_.load(std::memory_order_relaxed) < kTinyRunNs; }

bool Stage::is_brief() const {
  const double last = last_run_ns_.load(std::memory_order_relaxed);
  return last > 0 && last < kBriefRunNs;
}

std::size_t Stage::batch_max() const {
  if (!segment_ || !segment_->takes_batches() || inputs().size() != 1 || kept_inputs() > 0 || !program_.codec_in.is_raw())
    return 1;
  // The batches of a connection run on one thread, so a task that needs several workers is better off without.
  const auto share = booking().engine();
  const bool fits_one_worker = share.is_own && share.rate->per_second() <= kWorkerNsPerSecond;
  if (!is_tiny() && !(is_brief() && fits_one_worker)) return 1;
  const double fitting = kBatchRunNs / std::max(1.0, last_run_ns_.load(std::memory_order_relaxed));
  return static_cast<std::size_t>(std::clamp<double>(fitting, 1, wire::kCreditRequests));
}

std::shared_ptr<RateShare> Stage::share_for(const ShareBook::Booking::EngineShare& account, double expected,
                                            SteadyTime now) const {
  if (account.is_own) return account.rate;
  // The reservation was sized for another route. This one may need far more, and then runs on unreserved capacity too.
  const std::shared_ptr<RateShare> rest = options_.shares->rest_of_engine();
  const bool draws = rest && account.rate && account.rate->covers(expected) && account.rate->due() <= std::max(now, rest->due());
  return draws ? account.rate : rest;
}

queue::Demand Stage::demand_of(const Claim& claim, const std::shared_ptr<RateShare>& account, const RateShare* share,
                               SteadyTime now) const {
  const wire::Urgency& urgency = claim.terms.urgency;
  // The transit was measured earlier, perhaps in a fade, so it alone makes no request hopeless.
  const auto before_transit = [&](SteadyTime time) {
    return time - std::clamp<Nanos>((time - now) / 2, Nanos(0), std::chrono::milliseconds(urgency.transit_ms));
  };
  queue::Demand demand{.job = {.timeout = before_transit(claim.deadline),
                               .may_drop = urgency.may_drop,
                               .priority = urgency.priority,
                               .task = booking().account()},
                       .reservation = account,
                       .connection_requests = claim.terms.connection_requests,
                       .number = claim.terms.number,
                       .caller = claim.terms.caller};
  if (urgency.has_deadline) demand.job.deadline = before_transit(claim.deadline - std::chrono::milliseconds(urgency.grace_ms));
  if (urgency.fleet != 0) demand.fleet = scoped_to(options_.principal, urgency.fleet);
  if (account) share = account.get();
  demand.share = share != nullptr ? share->per_second() / kWorkerNsPerSecond : slot_.workers();
  return demand;
}

template <class Work>
Status Stage::run_in_turn(ComputeSlot& slot, bool is_exclusive, Claim& claim, Work work) {
  queue::RunTimes& on_engine = is_exclusive ? segment_->exclusive_times() : segment_->run_times();
  queue::RecentTimes& times = (&slot == &slot_ ? on_engine : segment_->input_times()).of(claim.input_bytes);
  claim.demand.times = &times;
  while (true) {
    auto turn = slot.acquire(claim.deadline, claim.cancel, options_.waiting_max, claim.beyond, is_exclusive, claim.demand);
    if (!turn) return turn.error();
    if (turn->is_within_share()) claim.beyond.reset();
    // In its turn: what waits for the engine may be dropped for what runs, and so nobody waits for memory in a circle.
    TIDELINE_TRY(const auto in_use, segment_->use(claim.deadline, claim.cancel));
    const SteadyTime started = Clock::now();
    // What other segments have in memory may be what this run lacks.
    const auto run = [&](const CancelToken& cancel) {
      while (true) {
        Status ran = work(*in_use, RunOptions{.deadline = claim.deadline, .cancel = &cancel, .cores = claim.cores});
        if (ran || ran.error().code != ErrorCode::kOverloaded || !segment_->drop_another()) return ran;
      }
    };
    Status ran;
    if (turn->wanted()) {
      // The run ends when the caller cancels, and restarts after a preemption.
      const auto watch = claim.cancel.watch([wanted = *turn->wanted()] { wanted.cancel(); });
      ran = run(*turn->wanted());
      if (!ran && ran.error().code == ErrorCode::kCancelled && turn->wanted()->cancelled() && !claim.cancel.cancelled()) {
        // Otherwise later requests would take the share whenever this one is running, and preempt it each time.
        if (auto& beyond = claim.beyond; beyond && beyond->share) {
          if (!beyond->precedence) beyond->precedence = beyond->share->claim_precedence();
          if (beyond->share->take(Clock::now(), beyond->amount, beyond->precedence)) beyond.reset();
        }
        continue;
      }
    } else {
      ran = run(claim.cancel);
    }
    const SteadyTime ended = Clock::now();
    // A run that has timed out gives only a lower bound.
    const bool has_timed_out = !ran && ran.error().code == ErrorCode::kDeadlineExceeded;
    if (ran || (has_timed_out && ended - started > times.estimate().typical))
      times.add(ended - started);
    else if (has_timed_out)
      ran = Error{ErrorCode::kDeadlineExceeded, "the run had too little time left, and would not finish before its timeout",
                  ErrorReason::kShed};
    turn->end(ended, ran.has_value());
    claim.has_run = true;
    claim.computed += ended - started;
    return ran;
  }
}

Status Stage::run_on_workers(const std::vector<TensorView>& inputs, std::vector<RunOutput>& outputs, BufferPool& buffers,
                             Claim& claim) {
  TensorSet made;  // by the input steps; it waits for the engine in the budgeted memory of requests
  if (options_.input_slot != nullptr && segment_->has_input_steps()) {
    const auto preprocess = [&](const SegmentInMemory& segment, const RunOptions& run_options) -> Status {
      TIDELINE_TRY(Tensor tensor, segment.session->run_input_steps(inputs, run_options));
      auto lent = buffers.take(tensor.data.size());
      std::ranges::copy(tensor.data.span(), lent.bytes.begin());
      made.add(std::move(tensor.spec), lent.bytes, std::move(lent.owner));
      return {};
    };
    TIDELINE_CHECK_OK(run_in_turn(*options_.input_slot, false, claim, preprocess));
  }
  const TensorView preprocessed = made.size() == 0 ? TensorView{} : TensorView{&made.about[0].spec, made.bytes[0]};
  bool is_out_of_memory = false;
  const auto run = [&](const SegmentInMemory& segment, RunOptions run_options) {
    if (made.size() > 0) run_options.preprocessed = &preprocessed;
    Status ran = segment.session->run(inputs, outputs, run_options);
    is_out_of_memory = !ran && ran.error().code == ErrorCode::kOverloaded;
    return ran;
  };
  Status ran = run_in_turn(slot_, claim.cores == CoreUse::kAll, claim, run);
  // Concurrent runs share one memory budget: a request that fits it alone must not fail because of them.
  if (is_out_of_memory && slot_.workers() > 1) return run_in_turn(slot_, true, claim, run);
  return ran;
}

template <class Run>
Status Stage::run_charged(Claim claim, std::size_t requests, wire::StageTiming& timing, Run run) {
  const SteadyTime asked = Clock::now();
  ShareBook::Booking::EngineShare account = booking().engine();
  // Another cut of the planned route keeps its standing. Otherwise a request would lose by relieving a slow server.
  if (account.rate && claim.terms.urgency.is_guaranteed && !account.is_own)
    account.is_own = account.rate->covers(last_run_ns_.load(std::memory_order_relaxed));
  // Only a reservation pays for the workers that such a request keeps from others.
  const bool is_reserved = !claim.beyond && account.is_own && claim.terms.urgency.is_guaranteed;
  if (claim.terms.urgency.cores != CoreUse::kAll || is_reserved) claim.cores = claim.terms.urgency.cores;
  const double workers = claim.cores == CoreUse::kAll ? slot_.workers() : 1;
  const double expected = workers * static_cast<double>(requests) * last_run_ns_.load(std::memory_order_relaxed);
  const std::shared_ptr<RateShare> share = claim.beyond ? nullptr : share_for(account, expected, asked);
  if (share && !share->take(asked, expected)) claim.beyond = {.share = share, .amount = expected, .is_guaranteed = is_reserved};
  claim.demand = demand_of(claim, account.rate, share.get(), asked);
  Status ran = run(claim);
  const SteadyTime ended = Clock::now();
  timing.compute_ns = nanoseconds(claim.computed) / requests;
  timing.queue_ns = nanoseconds(ended - asked) - timing.compute_ns;
  const double took = workers * static_cast<double>(claim.computed.count());
  if (share && !claim.beyond)
    share->correct(ended, took - expected);
  else if (share && claim.has_run)
    share->add_rest(ended, took);
  if (claim.has_run) last_run_ns_.store(static_cast<double>(timing.compute_ns), std::memory_order_relaxed);
  return ran;
}

Result<std::vector<BatchSession::Row>> Stage::compute_batch(std::span<const TensorView> windows, wire::StageTiming& timing,
                                                            SteadyTime deadline, const RunTerms& terms) {
  std::vector<BatchSession::Row> rows;
  const auto work = [&](const SegmentInMemory& segment, const RunOptions& run_options) -> Status {
    if (!segment.batch) return Error{ErrorCode::kUnsupported, "the segment was loaded again without batches"};
    TIDELINE_TRY(rows, segment.batch->run(windows, run_options));
    return {};
  };
  const auto run = [&](Claim& claim) { return run_in_turn(slot_, false, claim, work); };
  const CancelToken never = CancelToken::none();
  const Claim claim{
      .deadline = deadline, .cancel = never, .terms = terms, .input_bytes = windows.size() * windows.front().bytes.size()};
  TIDELINE_CHECK_OK(run_charged(claim, windows.size(), timing, run));
  return rows;
}

Status Stage::open_video(ConnectionVideo& video, TensorSet& inputs, wire::StageTiming& timing, BufferPool& buffers,
                         SteadyTime deadline, const CancelToken& cancel) const {
  if (gates_) return gates_->first().open_video(video, inputs, timing, buffers, deadline, cancel);
  const auto open = [&]() -> Status {
    TIDELINE_CHECK_OK(decode_tensors(program_.codec_in, to_decode_, buffers, inputs));
    for (const std::size_t i : session_inputs_) {
      TensorSpec& spec = inputs.about[i].spec;
      if (spec.dtype != DType::kUint8 || spec.shape.size() != 1) continue;
      TIDELINE_TRY(auto picture, video.picture(inputs.bytes[i], deadline, cancel));
      if (!picture) continue;
      auto owner = std::make_shared<std::string>(std::move(*picture));
      spec.shape = {static_cast<std::int64_t>(owner->size())};
      inputs.bytes[i] = std::as_bytes(std::span(*owner));
      inputs.about[i].owner = std::move(owner);
    }
    return {};
  };
  return timed(open, timing.decode_ns, deadline, cancel);
}

Result<TensorSet> Stage::compute(TensorSet& inputs, wire::StageTiming& timing, BufferPool& buffers, SteadyTime deadline,
                                 const CancelToken& cancel, const RunTerms& terms, BatchSession::Row made) {
  if (!program_.codec_in.is_raw() && std::find(to_decode_.begin(), to_decode_.end(), true) != to_decode_.end())
    TIDELINE_CHECK_OK(timed([&] { return decode_tensors(program_.codec_in, to_decode_, buffers, inputs); }, timing.decode_ns,
                            deadline, cancel));
  std::vector<std::shared_ptr<void>> loans(segment_ ? segment_->outputs().size() : 0);
  if (segment_ && made.empty()) {
    std::vector<TensorView> views(session_inputs_.size());
    // The engine knows its inputs by its own names; the specs that arrived carry them already.
    for (std::size_t i = 0; i < views.size(); ++i)
      views[i] = {&inputs.about[session_inputs_[i]].spec, inputs.bytes[session_inputs_[i]]};
    made.resize(segment_->outputs().size());
    for (std::size_t i = 0; i < made.size(); ++i) {
      const Bytes bytes = known_bytes(segment_->outputs()[i]);
      if (bytes == 0) continue;
      auto lent = buffers.take(bytes);
      made[i].buffer = lent.bytes;
      loans[i] = std::move(lent.owner);
    }
    Claim claim{.deadline = deadline, .cancel = cancel, .terms = terms, .input_bytes = inputs.total_bytes()};
    if (terms.spare_rank > 0) claim.beyond = {.spare_rank = terms.spare_rank};
    TIDELINE_CHECK_OK(run_charged(claim, 1, timing, [&](Claim& own) { return run_on_workers(views, made, buffers, own); }));
  }
  TensorSet outputs;
  for (const int source : output_sources_) {
    if (source >= 0) {
      const std::size_t output = static_cast<std::size_t>(source);
      RunOutput& from = made[output];
      outputs.add(std::move(from.spec), from.bytes, std::move(from.owner ? from.owner : loans[output]));
    } else {
      const std::size_t input = static_cast<std::size_t>(-1 - source);
      outputs.about.push_back(inputs.about[input]);
      outputs.bytes.push_back(inputs.bytes[input]);
    }
  }
  const Codec codec = video() != nullptr && video()->sends_codes() ? Codec{} : program_.codec_out;
  const auto is_raw = [](const TensorSet::About& tensor) { return tensor.encoding == wire::Encoding::kRaw; };
  if (!program_.codec_out.is_raw() && std::any_of(outputs.about.begin(), outputs.about.end(), is_raw))
    TIDELINE_CHECK_OK(timed([&] { return encode_tensors(codec, buffers, outputs); }, timing.encode_ns, deadline, cancel));
  return outputs;
}

}  // namespace tideline
