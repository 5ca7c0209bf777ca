#include "train/server/range_server.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "core/base/buffer.h"
#include "core/base/limits.h"
#include "train/exchange/aggregate.h"
#include "train/protocol/guarded.h"
#include "train/protocol/members.h"
#include "train/server/server_calls.h"

namespace tideline::train {
namespace {

Job with_all_rounds(Job job, std::uint64_t rounds) {
  job.rounds = static_cast<std::size_t>(rounds);
  return job;
}

Error no_range(std::uint32_t range) { return {ErrorCode::kNotFound, fmt::format("this server does not hold range {}", range)}; }

}  // namespace

std::vector<std::byte> write_size(const ModelSize& size) {
  StateWriter to;
  to.number(size.parameters);
  to.number(size.buffers);
  to.number(size.layers.size());
  for (const compress::Layer& layer : size.layers) {
    to.number(layer.rows);
    to.number(layer.columns);
  }
  return to.take();
}

Result<ModelSize> read_size(std::span<const std::byte> bytes) {
  constexpr std::uint64_t kNumbersMax = limits::kTrainModelBytesMax / sizeof(float);
  const Error refused{ErrorCode::kCorrupt, "a model's size is invalid"};
  StateReader from(bytes);
  ModelSize size;
  TIDELINE_TRY(size.parameters, from.number());
  TIDELINE_TRY(size.buffers, from.number());
  TIDELINE_TRY(const std::uint64_t layers, from.number());
  if (size.parameters == 0 || size.parameters > kNumbersMax || size.buffers > kNumbersMax || layers > bytes.size())
    return refused;
  std::uint64_t numbers = 0;
  for (std::uint64_t i = 0; i < layers; ++i) {
    compress::Layer layer;
    TIDELINE_TRY(layer.rows, from.number());
    TIDELINE_TRY(layer.columns, from.number());
    if (layer.rows == 0 || layer.columns == 0 || layer.rows > kNumbersMax || layer.columns > kNumbersMax / layer.rows)
      return refused;
    numbers += layer.length();
    size.layers.push_back(layer);
  }
  if (layers > 0 && numbers != size.parameters) return refused;
  TIDELINE_CHECK_OK(from.finish());
  return size;
}

Result<std::unique_ptr<RangeServer>> RangeServer::make(Transport& transport, wire::SessionId session, const TrainServe& serve,
                                                       std::span<const std::byte> payload) {
  const std::string_view text(reinterpret_cast<const char*>(serve.job.data()), serve.job.size());
  TIDELINE_TRY(Job job, parse_job(text, "job"));
  if (job.workers != serve.workers || job.exchange != Exchange::kParameterServer)
    return Error{ErrorCode::kInvalidArgument, "the job does not belong to this server"};
  TIDELINE_TRY(const ModelSize size, read_size(payload));
  return std::unique_ptr<RangeServer>(new RangeServer(transport, session, serve, std::move(job), size));
}

RangeServer::RangeServer(Transport& transport, wire::SessionId session, const TrainServe& serve, Job job, const ModelSize& size)
    : transport_(transport),
      session_(session),
      member_(serve.member),
      workers_(serve.workers),
      job_(with_all_rounds(std::move(job), serve.rounds)),
      ranges_(divide_model(size, serve.ranges)) {
  for (std::size_t i = 0; i < ranges_.size(); ++i) places_.push_back(std::make_unique<Place>());
}

RangeServer::~RangeServer() {
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
    for (Guest& guest : guests_) guest.channel->shutdown();
  }
  // Nobody is added any more. A guest that waits for the next server of a chain waits no longer than the patience.
  for (Guest& guest : guests_)
    if (guest.thread.joinable()) guest.thread.join();
}

// Without replicas no range moves to another server, so a namespace reserves memory for one only.
bool RangeServer::may_hold(std::size_t range) const {
  return range < ranges_.size() && (settings().name_space.empty() || settings().replicas > 0 || range == member_ - workers_);
}

std::uint64_t RangeServer::weight_bytes() const {
  std::uint64_t numbers = 0;
  for (std::size_t range = 0; range < ranges_.size(); ++range)
    if (may_hold(range)) numbers += ranges_[range].size.all();
  return numbers * sizeof(float);
}

std::uint64_t RangeServer::reserved_bytes() const {
  constexpr std::uint64_t kCopiesPerWorker = 3;  // its update as received and decoded, and the weights that it pulled
  constexpr std::uint64_t kCopiesPerJob = 8;     // weights and two moments, their saved state, a snapshot and a step
  return weight_bytes() * (kCopiesPerJob + kCopiesPerWorker * workers_);
}

std::unique_lock<std::mutex> RangeServer::follow_shared(Shard& shard) {
  if (shared_ == nullptr) return {};
  std::unique_lock lock(shared_->mutex);
  if (shared_->weights == nullptr) shared_->weights = shard.now();
  shard.adopt(shared_->weights);
  return lock;
}

Result<Shard::Step> RangeServer::take_step(Shard& shard, const TrainApply& apply) {
  if (apply.shares.back().worker >= workers_)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the job has no worker {}", apply.shares.back().worker)};
  const auto turn = follow_shared(shard);
  auto step = shard.apply(apply.round, apply.shares);
  if (step && shared_ != nullptr) {
    shared_->weights = shard.now();
    shared_->steps = std::max(shared_->steps.load(), ++own_shared_steps_);
  }
  return step;
}

void RangeServer::adopt(std::uint32_t member, std::unique_ptr<Channel> channel) {
  const std::lock_guard lock(mutex_);
  if (closing_) return;
  for (auto it = guests_.begin(); it != guests_.end();) {
    if (!it->is_done) {
      ++it;
      continue;
    }
    it->thread.join();
    const ConnectionCounters moved = it->channel->connection().counters();
    sent_before_ += moved.sent_bytes;
    received_before_ += moved.received_bytes;
    it = guests_.erase(it);
  }
  Guest& guest = guests_.emplace_back();
  guest.channel = std::move(channel);
  const Status begun = guarded([&] {
    guest.thread = std::thread([this, &guest, member] {
      (void)guarded([&] {
        while (true) {
          const auto frame = guest.channel->receive(kNoDeadline);
          if (!frame || !answer(*guest.channel, *frame, member)) return;
        }
      });
      guest.channel->shutdown();
      guest.is_done = true;
    });
  });
  if (!begun) guests_.pop_back();
}

template <class Message>
Status RangeServer::answer_as(Channel& channel, const Frame& frame, std::uint32_t member) {
  const std::uint64_t id = frame.header.request_id, bytes = frame.header.payload_bytes;
  Status done;
  Buffer payload(0);
  const auto message = decode_train<Message>(frame);
  if (!message) {
    done = message.error();
  } else if (!may_hold(message->range)) {
    done = no_range(message->range);
  } else {
    const ModelSize& size = ranges_[message->range].size;
    if (bytes > limits::kTrainRangeBytesPerNumber * size.all() + limits::kTrainHeadBytesMax)
      done = Error{ErrorCode::kCorrupt, fmt::format("{} bytes are more than such a range may take", bytes)};
  }
  if (!done) {
    TIDELINE_CHECK_OK(channel.skip_payload(frame, kNoDeadline));
  } else {
    payload = Buffer(static_cast<std::size_t>(bytes));
    const std::span<std::byte> piece = payload.span();
    if (!piece.empty()) TIDELINE_CHECK_OK(channel.receive_payload(frame, {&piece, 1}, kNoDeadline));
    if (const Status thrown = guarded([&] { done = handle(channel, id, *message, payload.span(), member); }); !thrown)
      done = thrown;
  }
  if (done || channel.connection().ended()) return done;
  return channel.send(id, wire::to_message(done.error(), worker_name(member_)), kNoDeadline);
}

Status RangeServer::answer(Channel& channel, const Frame& frame, std::uint32_t member) {
  const bool is_worker = member < workers_;
  switch (frame.header.type) {
    case TrainPull::kType: return answer_as<TrainPull>(channel, frame, member);
    case TrainPush::kType:
      if (is_worker) return answer_as<TrainPush>(channel, frame, member);
      break;
    case TrainApply::kType:
      if (member == kCoordinator) return answer_as<TrainApply>(channel, frame, member);
      break;
    case TrainCopy::kType:
      if (!is_worker) return answer_as<TrainCopy>(channel, frame, member);
      break;
    default: break;
  }
  return Error{ErrorCode::kCorrupt, fmt::format("a server does not take {} from there", to_string(frame.header.type))};
}

Status RangeServer::say_served(Channel& channel, std::uint64_t id, TrainServed served) {
  {
    const std::lock_guard lock(mutex_);
    served.sent_bytes = sent_before_ + copied_bytes_;
    served.received_bytes = received_before_;
    for (const Guest& guest : guests_) {
      const ConnectionCounters moved = guest.channel->connection().counters();
      served.sent_bytes += moved.sent_bytes;
      served.received_bytes += moved.received_bytes;
    }
  }
  return send_train(channel, id, served, {}, kNoDeadline);
}

std::vector<std::byte> RangeServer::state_of(Place& place) {
  const std::lock_guard lock(place.mutex);
  StateWriter to;
  place.shard->save(to);
  return to.take();
}

Status RangeServer::handle(Channel& channel, std::uint64_t id, const TrainPull& pull, std::span<const std::byte>,
                           std::uint32_t member) {
  Place& place = *places_[pull.range];
  TrainRange range{.range = pull.range};
  SharedBytes bytes;
  const bool is_state = pull.what == TrainFetch::What::kState;
  if (is_state && member != kCoordinator) return Error{ErrorCode::kInvalidArgument, "only the coordinator takes states"};
  {
    const std::lock_guard lock(place.mutex);
    if (place.shard == nullptr) return no_range(pull.range);
    const auto turn = follow_shared(*place.shard);
    range.version = place.shard->version();
    if (!is_state) bytes = member == kCoordinator ? place.shard->now() : place.shard->hand_out(member);
  }
  if (is_state) bytes = std::make_shared<const std::vector<std::byte>>(state_of(place));
  const std::span<const std::byte> piece(*bytes);
  return send_train(channel, id, range, {&piece, 1}, kNoDeadline);
}

Status RangeServer::handle(Channel& channel, std::uint64_t id, const TrainPush& push, std::span<const std::byte> bytes,
                           std::uint32_t member) {
  Place& place = *places_[push.range];
  const ModelSize& size = ranges_[push.range].size;
  std::vector<float> update(size.all());
  // The coordinator judges, not whoever sent it.
  TIDELINE_TRY(const auto codec, make_update_codec(job_.compression, size));
  const Status decoded = codec->decode(bytes, update);
  const double norm = decoded ? update_norm(update) : std::numeric_limits<double>::quiet_NaN();
  {
    const std::lock_guard lock(place.mutex);
    if (place.shard == nullptr) return no_range(push.range);
    place.shard->push(member, push.round, std::move(update), norm);
  }
  return decoded ? say_served(channel, id, {}) : decoded;
}

Status RangeServer::handle(Channel& channel, std::uint64_t id, const TrainApply& apply, std::span<const std::byte>,
                           std::uint32_t) {
  Place& place = *places_[apply.range];
  TrainServed served;
  std::vector<std::byte> step;
  {
    const std::lock_guard lock(place.mutex);
    if (place.shard == nullptr) return no_range(apply.range);
    const std::uint64_t version = place.shard->version();
    if (apply.shares.empty()) {
      served.version = version;
      served.held = place.shard->held();
    } else if (version == apply.version) {
      TIDELINE_TRY(const Shard::Step taken, take_step(*place.shard, apply));
      served.age = taken.age;
      if (!apply.servers.empty()) {
        StateWriter to;
        write_step(taken, to);
        step = to.take();
      }
    } else if (version != apply.version + 1) {
      return Error{ErrorCode::kCorrupt, fmt::format("range {} is at version {}, not at {}", apply.range, version, apply.version)};
    }
  }
  if (!apply.shares.empty()) {
    served.version = apply.version + 1;
    const Told told = pass_on(apply.range, served.version, step, apply.servers);
    served.copies = told.copies;
    served.lost = told.lost;
  }
  return say_served(channel, id, std::move(served));
}

Status RangeServer::handle(Channel& channel, std::uint64_t id, const TrainCopy& copy, std::span<const std::byte> bytes,
                           std::uint32_t) {
  Place& place = *places_[copy.range];
  TrainServed served{.version = copy.version};
  {
    const std::lock_guard lock(place.mutex);
    if (!copy.is_step) {
      // Of a server that stood still while others went on without it.
      if (place.shard != nullptr && copy.version < place.shard->version())
        return Error{ErrorCode::kInvalidArgument, "this server has a newer state of that range"};
      const ModelSize& size = ranges_[copy.range].size;
      auto shard = std::make_unique<Shard>(job_, size, std::vector<float>(size.all()));
      StateReader from(bytes);
      TIDELINE_CHECK_OK(shard->load(from));
      TIDELINE_CHECK_OK(from.finish());
      if (shard->version() != copy.version) return Error{ErrorCode::kCorrupt, "a state has a different version than announced"};
      place.shard = std::move(shard);
      const auto turn = follow_shared(*place.shard);
      served.age = shared_steps();
    } else {
      const std::uint64_t version = place.shard == nullptr ? 0 : place.shard->version();
      const bool has_it = place.shard != nullptr && version == copy.version;
      if (!has_it && (place.shard == nullptr || version + 1 != copy.version)) {
        // Whoever asks sends the whole state then.
        served.version = copy.version + 1;
        return say_served(channel, id, std::move(served));
      }
      StateReader from(bytes);
      TIDELINE_TRY(const Shard::Step step, read_step(from));
      if (!has_it) TIDELINE_CHECK_OK(place.shard->repeat(step));
    }
  }
  const Told told = pass_on(copy.range, copy.version, copy.is_step ? bytes : std::span<const std::byte>(), copy.servers);
  served.copies = told.copies;
  served.lost = told.lost;
  return say_served(channel, id, std::move(served));
}

RangeServer::Told RangeServer::pass_on(std::uint32_t range, std::uint64_t version, std::span<const std::byte> step,
                                       const std::vector<TrainWork::Member>& servers) {
  if (servers.empty()) return {};
  Place& place = *places_[range];
  const std::lock_guard one_at_a_time(place.chain);
  TrainCopy copy{.range = range, .version = version, .is_step = true, .servers = {servers.begin() + 1, servers.end()}};
  auto answer = step.empty() ? Result<TrainServed>(TrainServed{}) : copy_to(place, copy, step, servers.front());
  if (answer && answer->version != version) {
    copy.is_step = false;
    answer = copy_to(place, copy, state_of(place), servers.front());
  }
  if (!answer || answer->version != version) {
    place.channel.reset();
    return {.copies = 0, .lost = servers.front().worker};
  }
  return {.copies = answer->copies + 1, .lost = answer->lost};
}

Result<TrainServed> RangeServer::copy_to(Place& place, const TrainCopy& copy, std::span<const std::byte> payload,
                                         const TrainWork::Member& next) {
  // Who waits for others behind it has more time than they.
  const SteadyTime deadline = deadline_in(server_patience(job_) * (copy.servers.size() + 1));
  if (place.channel == nullptr || place.next != next.worker || place.channel->connection().ended()) {
    place.channel.reset();
    TIDELINE_TRY(place.channel, call_member(transport_, next, session_, member_, deadline));
    place.next = next.worker;
  }
  const std::uint64_t before = place.channel->connection().counters().sent_bytes;
  TIDELINE_CHECK_OK(send_train(*place.channel, copy.version, copy, {&payload, 1}, deadline));
  copied_bytes_ += place.channel->connection().counters().sent_bytes - before;
  TIDELINE_TRY(const Frame frame, place.channel->receive(deadline));
  return decode_train<TrainServed>(frame);
}

}  // namespace tideline::train
