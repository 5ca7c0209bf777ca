#include "train/protocol/server_messages.h"

#include "train/protocol/coding.h"

namespace tideline::train {
namespace {

template <class Codec>
void visit_range(Codec& codec, TrainRef<Codec, std::uint32_t> range) {
  codec.number(range);
  codec.require(range < limits::kTrainServersMax, "names an unknown range");
}

template <class Codec>
void visit_servers(Codec& codec, TrainRef<Codec, std::vector<TrainWork::Member>> servers) {
  codec.list(servers, limits::kTrainServersMax, [](Codec& c, auto& server) { visit_member(c, server); });
}

// By rising worker, one for each.
template <class Codec, class Each>
void visit_worker(Codec& codec, Each& each, std::int64_t& previous) {
  codec.number(each.worker);
  codec.require(each.worker<limits::kTrainWorkersMax&& static_cast<std::int64_t>(each.worker)> previous,
                "has workers out of order, or an unknown one");
  previous = each.worker;
  codec.number(each.round);
}

}  // namespace

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainServe> message) {
  codec.number(message.member);
  codec.number(message.workers);
  codec.require(message.workers >= 1 && message.member >= message.workers && message.member < limits::kTrainWorkersMax,
                "has an unknown server, or too many workers");
  codec.number(message.rounds);
  codec.number(message.ranges);
  codec.require(message.ranges >= 1 && message.ranges <= limits::kTrainServersMax, "has too many ranges, or none");
  codec.blob(message.job);
  codec.require(message.job.size() <= limits::kTrainJobBytesMax, "has a job that is too long");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainServed> message) {
  codec.number(message.version);
  codec.number(message.copies);
  codec.number(message.lost);
  codec.number(message.age);
  std::int64_t previous = -1;
  codec.list(message.held, limits::kTrainWorkersMax, [&previous](Codec& c, auto& held) {
    visit_worker(c, held, previous);
    visit_real<Codec>(c, held.norm);
  });
  codec.number(message.sent_bytes);
  codec.number(message.received_bytes);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainPull> message) {
  visit_range<Codec>(codec, message.range);
  visit_what<Codec>(codec, message.what, "requests an unknown kind of server state");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainRange> message) {
  visit_range<Codec>(codec, message.range);
  codec.number(message.version);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainPush> message) {
  visit_range<Codec>(codec, message.range);
  codec.number(message.round);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainApply> message) {
  visit_range<Codec>(codec, message.range);
  codec.number(message.version);
  codec.number(message.round);
  std::int64_t previous = -1;
  codec.list(message.shares, limits::kTrainWorkersMax, [&previous](Codec& c, auto& share) {
    visit_worker(c, share, previous);
    visit_real<Codec>(c, share.weight);
    visit_real<Codec>(c, share.part);
  });
  visit_servers<Codec>(codec, message.servers);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainCopy> message) {
  visit_range<Codec>(codec, message.range);
  codec.number(message.version);
  codec.flag(message.is_step);
  visit_servers<Codec>(codec, message.servers);
}

static bool fits(const TrainServe&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kFrameMetaBytesMax; }
static bool fits(const TrainServed&, std::uint64_t payload_bytes) { return payload_bytes == 0; }
static bool fits(const TrainPull&, std::uint64_t payload_bytes) { return payload_bytes == 0; }
static bool fits(const TrainRange&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainStateBytesMax; }
static bool fits(const TrainPush&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainUpdateBytesMax; }
static bool fits(const TrainApply&, std::uint64_t payload_bytes) { return payload_bytes == 0; }
static bool fits(const TrainCopy&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainStateBytesMax; }

TIDELINE_TRAIN_MESSAGE(TrainServe);
TIDELINE_TRAIN_MESSAGE(TrainServed);
TIDELINE_TRAIN_MESSAGE(TrainPull);
TIDELINE_TRAIN_MESSAGE(TrainRange);
TIDELINE_TRAIN_MESSAGE(TrainPush);
TIDELINE_TRAIN_MESSAGE(TrainApply);
TIDELINE_TRAIN_MESSAGE(TrainCopy);

}  // namespace tideline::train
