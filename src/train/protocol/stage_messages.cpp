#include "train/protocol/stage_messages.h"

#include <bitset>

#include "train/protocol/coding.h"

namespace tideline::train {
namespace {

// In the order of their stages, each once.
template <class Codec>
void visit_stages(Codec& codec, auto& members) {
  std::bitset<limits::kTrainWorkersMax> seen;
  codec.list(members, limits::kTrainStagesMax, [&seen](Codec& c, auto& member) {
    c.number(member.worker);
    const bool is_new = member.worker < limits::kTrainWorkersMax && !seen[member.worker];
    c.require(is_new, "has a member twice, or an unknown one");
    if (is_new) seen.set(member.worker);
    c.message(member.address, limits::kHostBytesMax + 8);
  });
}

}  // namespace

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainStage> message) {
  codec.number(message.round);
  codec.number(message.rounds);
  codec.number(message.attempt);
  codec.number(message.samples);
  visit_stages(codec, message.members);
  std::uint32_t previous = 0;
  codec.list(message.cuts, limits::kTrainStagesMax, [&previous](Codec& c, auto& cut) {
    c.number(cut);
    c.require(cut > previous && cut < limits::kTrainBlocksMax, "has cuts out of order or out of range");
    previous = cut;
  });
  std::size_t members = 0;
  codec.list(message.replicas, limits::kTrainStagesMax, [&members](Codec& c, auto& replicas) {
    c.number(replicas);
    c.require(replicas >= 1 && replicas <= limits::kTrainStagesMax, "has a stage without members, or with too many");
    members += replicas;
  });
  codec.require(message.replicas.size() == message.cuts.size() + 1 && members == message.members.size(),
                "has a different number of members than its stages need");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainStaged> message) {
  visit_result(codec, message);
  codec.number(message.busy_ns);
  codec.number(message.span_ns);
  codec.number(message.peer_sent_bytes);
  codec.number(message.peer_received_bytes);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainMeasure> message) {
  codec.number(message.rows);
  codec.require(message.rows >= 1 && message.rows <= limits::kTrainBatchMax, "asks for no rows, or too many");
  visit_stages(codec, message.members);
  codec.require(message.members.empty() || message.members.size() == 2, "names the wrong number of members for a link");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainMeasured> message) {
  codec.list(message.blocks, limits::kTrainBlocksMax, [](Codec& c, auto& times) {
    c.number(times.forward_ns);
    c.number(times.backward_ns);
  });
  codec.number(message.link_bytes_per_s);
}

static bool fits(const TrainStage&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainStateBytesMax; }
static bool fits(const TrainStaged&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainStateBytesMax; }
static bool fits(const TrainMeasure&, std::uint64_t payload_bytes) { return payload_bytes == 0; }
static bool fits(const TrainMeasured&, std::uint64_t payload_bytes) { return payload_bytes == 0; }

TIDELINE_TRAIN_MESSAGE(TrainStage);
TIDELINE_TRAIN_MESSAGE(TrainStaged);
TIDELINE_TRAIN_MESSAGE(TrainMeasure);
TIDELINE_TRAIN_MESSAGE(TrainMeasured);

}  // namespace tideline::train
