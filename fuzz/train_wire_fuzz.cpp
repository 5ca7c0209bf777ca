// Any bytes as each message of training, as a checkpoint, as an update in every compression and as a worker's state. The first
// byte says which; a checkpoint's checksum is made right first, as a liar would. What is accepted must be written again as it was
// read.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <vector>

#include "net/wire/codec.h"
#include "train/exchange/update_codec.h"
#include "train/exchange/weighted.h"
#include "train/protocol/members.h"
#include "train/protocol/server_messages.h"
#include "train/protocol/stage_messages.h"
#include "train/run/checkpoint.h"
#include "train/server/range_server.h"
#include "train/strategy/optimiser.h"
#include "train/strategy/stage_state.h"
#include "train/strategy/summary.h"

using namespace tideline;
using namespace tideline::train;

namespace {

constexpr std::size_t kNumbers = 12;

template <class Message>
void as_message(std::span<const std::byte> meta) {
  for (const std::uint64_t payload : {std::uint64_t{0}, std::uint64_t{48}, std::uint64_t{1} << 31}) {
    const auto message = decode_train<Message>(meta, payload);
    if (!message) {
      if (message.error().code != ErrorCode::kCorrupt) std::abort();
      continue;
    }
    std::vector<std::byte> again;
    if (!encode_train(*message, again) || !std::equal(again.begin(), again.end(), meta.begin(), meta.end())) std::abort();
  }
}

void as_checkpoint(std::span<const std::byte> bytes) {
  std::vector<std::byte> repaired(bytes.begin(), bytes.end());
  if (repaired.size() >= 4)
    wire::store_le(repaired.data() + repaired.size() - 4, wire::crc32c(std::span(repaired).first(repaired.size() - 4)));
  const auto checkpoint = parse_checkpoint(repaired);
  if (!checkpoint) return;
  const auto again = parse_checkpoint(write_checkpoint(*checkpoint));
  if (!again || write_checkpoint(*again) != write_checkpoint(*checkpoint)) std::abort();
}

void as_update(std::span<const std::byte> bytes) {
  std::vector<float> numbers(kNumbers);
  for (const compress::CompressorInfo& info : compress::compressors()) {
    const auto codec = make_update_codec(*compress::parse_compressor(info.name), {.parameters = kNumbers - 2, .buffers = 2});
    const Status status = (*codec)->decode(bytes, numbers);
    if (!status && status.error().code != ErrorCode::kCorrupt) std::abort();
    const auto weight = read_weighted(bytes, **codec, numbers);
    if (!weight && weight.error().code != ErrorCode::kCorrupt) std::abort();
  }
}

void as_stage_state(std::span<const std::byte> bytes) {
  StageStates states(
      {{.name = "a", .width = 1, .parameters = {{0, 4}}}, {.name = "b", .width = 1, .parameters = {{4, 6}}, .buffers = {{0, 2}}}},
      kNumbers - 2, 1);
  const BlockRange range{1, 2};
  const auto state = states.read(range, bytes);
  if (!state) return;
  std::vector<float> model(kNumbers);
  states.put(range, *state, model);
  const auto again = states.write(range, model);
  if (!std::equal(again.begin(), again.end(), bytes.begin(), bytes.end())) std::abort();
}

// What a server is told of a model, and a step that another has taken.
void as_server_payload(std::span<const std::byte> bytes) {
  if (const auto size = read_size(bytes); size && size->layers.size() > 0) {
    const std::vector<std::byte> again = write_size(*size);
    if (!std::equal(again.begin(), again.end(), bytes.begin(), bytes.end())) std::abort();
    std::size_t next = 0;
    for (const ModelRange& range : divide_model(*size, 5)) {
      if (range.first != next || range.size.parameters == 0) std::abort();
      next = range.last;
    }
    if (next != size->all()) std::abort();
  }
  StateReader from(bytes);
  const auto step = read_step(from);
  if (!step) return;
  StateWriter to;
  write_step(*step, to);
  const auto again = to.take();
  if (!std::equal(again.begin(), again.end(), bytes.begin(), bytes.end())) std::abort();
}

void as_state(std::span<const std::byte> bytes) {
  StateReader from(bytes);
  Optimiser optimiser({.name = OptimiserSettings::Name::kAdam}, kNumbers);
  if (!optimiser.load(from) || !from.finish()) return;
  StateWriter to;
  optimiser.save(to);
  const auto again = to.take();
  if (!std::equal(again.begin(), again.end(), bytes.begin(), bytes.end())) std::abort();
}

void as_names(std::span<const std::byte> bytes) {
  const auto names = read_names(bytes);
  if (!names) return;
  const auto again = write_names(*names);
  if (!std::equal(again.begin(), again.end(), bytes.begin(), bytes.end())) std::abort();
}

void as_summary(std::span<const std::byte> bytes) {
  if (const auto summary = read_summary(bytes); summary && !std::ranges::equal(write_summary(*summary), bytes)) std::abort();
}

void as_member_address(std::span<const std::byte> bytes) {
  const auto member = parse_member_address({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  if (!member) return;
  if (member->node.find('@') != std::string::npos) std::abort();
  if (member->node.empty()) return;
  const auto again = parse_member_address(format_member_address(*member));
  if (!again || again->node != member->node || again->address.port != member->address.port) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::span<const std::byte> bytes(reinterpret_cast<const std::byte*>(data) + 1, size - 1);
  switch (data[0] % 26) {
    case 0: as_message<TrainSetup>(bytes); break;
    case 1: as_message<TrainReady>(bytes); break;
    case 2: as_message<TrainWork>(bytes); break;
    case 3: as_message<TrainUpdate>(bytes); break;
    case 4: as_message<TrainFetch>(bytes); break;
    case 5: as_message<TrainState>(bytes); break;
    case 6: as_message<TrainPiece>(bytes); break;
    case 7: as_checkpoint(bytes); break;
    case 8: as_update(bytes); break;
    case 9: as_state(bytes); break;
    case 10: as_message<TrainServe>(bytes); break;
    case 11: as_message<TrainServed>(bytes); break;
    case 12: as_message<TrainPull>(bytes); break;
    case 13: as_message<TrainRange>(bytes); break;
    case 14: as_message<TrainPush>(bytes); break;
    case 15: as_message<TrainApply>(bytes); break;
    case 16: as_message<TrainCopy>(bytes); break;
    case 17: as_server_payload(bytes); break;
    case 18: as_message<TrainStage>(bytes); break;
    case 19: as_message<TrainStaged>(bytes); break;
    case 20: as_message<TrainMeasure>(bytes); break;
    case 21: as_message<TrainMeasured>(bytes); break;
    case 22: as_stage_state(bytes); break;
    case 24: as_member_address(bytes); break;
    case 25: as_summary(bytes); break;
    default: as_names(bytes); break;
  }
  return 0;
}
