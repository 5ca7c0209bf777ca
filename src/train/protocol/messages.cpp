#include "train/protocol/messages.h"

#include <algorithm>

#include "core/base/text.h"
#include "train/protocol/coding.h"

namespace tideline::train {
namespace {

// Of a folder's name, on every file system.
constexpr std::size_t kClassNameBytesMax = 255;
constexpr std::uint64_t kClassNamesBytesMax = limits::kLabelsMax * (kClassNameBytesMax + 1);

}  // namespace

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainSetup> message) {
  codec.number(message.worker);
  codec.number(message.workers);
  codec.require(message.workers >= 1 && message.workers <= limits::kTrainWorkersMax && message.worker < message.workers,
                "has an invalid worker index or count");
  codec.blob(message.job);
  codec.require(message.job.size() <= limits::kTrainJobBytesMax, "has a job that is too long");
  codec.number(message.model_bytes);
  codec.number(message.state_bytes);
  codec.require(message.model_bytes >= 1 && message.model_bytes <= limits::kTrainModelBytesMax, "has no model, or one too large");
  codec.require(message.state_bytes <= limits::kTrainStateBytesMax, "has a state that is too large");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainReady> message) {
  codec.number(message.samples);
  codec.number(message.parameters);
  codec.number(message.buffers);
  constexpr std::uint64_t kNumbersMax = limits::kTrainModelBytesMax / sizeof(float);
  codec.require(message.parameters <= kNumbersMax && message.buffers <= kNumbersMax, "has more numbers than a model may");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainWork> message) {
  codec.number(message.round);
  codec.number(message.rounds);
  codec.number(message.attempt);
  // One list is enough, of members or of servers: a short order fits into its frame's head.
  constexpr std::uint8_t kCommit = 1, kServers = 2;
  auto flags = static_cast<std::uint8_t>((message.commit ? kCommit : 0) | (message.servers.empty() ? 0 : kServers));
  codec.number(flags);
  codec.require(flags <= (kCommit | kServers), "has unknown flags");
  codec.require(message.members.empty() || message.servers.empty(), "has both members and servers");
  if constexpr (Codec::kReading) message.commit = (flags & kCommit) != 0;
  if ((flags & kServers) != 0) {
    codec.list(message.servers, limits::kTrainServersMax, [](Codec& c, auto& server) { visit_member(c, server); });
    codec.require(!message.servers.empty(), "has the flag for servers but lists none");
    return;
  }
  std::int64_t previous = -1;
  codec.list(message.members, limits::kTrainWorkersMax, [&previous](Codec& c, auto& member) {
    visit_member(c, member);
    c.require(static_cast<std::int64_t>(member.worker) > previous, "has members out of order");
    previous = member.worker;
  });
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainUpdate> message) {
  visit_result(codec, message);
  codec.number(message.compute_ns);
  codec.number(message.peer_sent_bytes);
  codec.number(message.peer_received_bytes);
  codec.number(message.replica_crc32c);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainFetch> message) {
  visit_what<Codec>(codec, message.what, "requests an unknown kind of worker state");
  codec.flag(message.commit);
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainState> message) {
  codec.number(message.what);
  codec.require(message.what >= TrainFetch::What::kModel && message.what <= TrainFetch::What::kSummary,
                "has an unknown kind of worker state");
}

template <class Codec>
void visit(Codec& codec, TrainRef<Codec, TrainPiece> message) {
  codec.number(message.round);
  codec.number(message.attempt);
  codec.number(message.step);
}

static bool fits(const TrainSetup& message, std::uint64_t payload_bytes) {
  return payload_bytes == message.model_bytes + message.state_bytes;
}
static bool fits(const TrainReady&, std::uint64_t payload_bytes) { return payload_bytes == 0; }
static bool fits(const TrainWork&, std::uint64_t payload_bytes) {
  return payload_bytes <= limits::kTrainModelBytesMax && payload_bytes % sizeof(float) == 0;
}
static bool fits(const TrainUpdate&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainUpdateBytesMax; }
static bool fits(const TrainFetch&, std::uint64_t payload_bytes) { return payload_bytes == 0; }
static bool fits(const TrainState& message, std::uint64_t payload_bytes) {
  if (message.what == TrainFetch::What::kClasses) return payload_bytes <= kClassNamesBytesMax;
  return payload_bytes <= (message.what == TrainFetch::What::kState ? limits::kTrainStateBytesMax : limits::kTrainModelBytesMax);
}
static bool fits(const TrainPiece&, std::uint64_t payload_bytes) { return payload_bytes <= limits::kTrainUpdateBytesMax; }

TIDELINE_TRAIN_MESSAGE(TrainSetup);
TIDELINE_TRAIN_MESSAGE(TrainReady);
TIDELINE_TRAIN_MESSAGE(TrainWork);
TIDELINE_TRAIN_MESSAGE(TrainUpdate);
TIDELINE_TRAIN_MESSAGE(TrainFetch);
TIDELINE_TRAIN_MESSAGE(TrainState);
TIDELINE_TRAIN_MESSAGE(TrainPiece);

std::vector<std::byte> write_names(std::span<const std::string> names) {
  std::vector<std::byte> bytes;
  for (const std::string& name : names) {
    const auto letters = std::as_bytes(std::span(name));
    bytes.insert(bytes.end(), letters.begin(), letters.end());
    bytes.push_back(std::byte{0});
  }
  return bytes;
}

Result<std::vector<std::string>> read_names(std::span<const std::byte> bytes) {
  const Error wrong{ErrorCode::kCorrupt, "the received data is not a list of class names"};
  std::vector<std::string> names;
  while (!bytes.empty()) {
    const auto end = std::find(bytes.begin(), bytes.end(), std::byte{0});
    const auto length = static_cast<std::size_t>(end - bytes.begin());
    std::string name(reinterpret_cast<const char*>(bytes.data()), length);
    if (end == bytes.end() || length == 0 || length > kClassNameBytesMax || names.size() == limits::kLabelsMax ||
        !is_utf8(name) || name.find('/') != std::string::npos)
      return wrong;
    names.push_back(std::move(name));
    bytes = bytes.subspan(length + 1);
  }
  return names;
}

}  // namespace tideline::train
