#include "train/run/stage_links.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include "train/protocol/guarded.h"

namespace tideline::train {
namespace {

// How often a stage that waits for its last pieces to leave looks whether anybody still wants them.
constexpr std::chrono::milliseconds kLeaveLook{20};

}  // namespace

StageLinks::StageLinks(PeerNetwork& network, Codec codec, std::size_t pieces_max)
    : network_(network), codec_(codec), pieces_max_(pieces_max), kept_of_(network.size(), 0) {}

StageLinks::~StageLinks() {
  bool is_idle = true;
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
    for (const auto& [to, line] : lines_) is_idle = is_idle && line->parcels.empty();
  }
  // Somebody who does not take what it is sent would hold this up.
  if (!is_idle) network_.hang_up();
  changed_.notify_all();
  for (auto& [to, line] : lines_)
    if (line->thread.joinable()) line->thread.join();
}

Status StageLinks::connect(const ReplicatedStages& row, bool sends_answers) {
  const std::size_t stage = row.stage_of(rank()), last = row.stages() - 1;
  std::vector<std::size_t> receivers;
  const auto add = [&](std::size_t to) {
    for (std::size_t member = row.first_of(to); member < row.first_of(to) + row.replicas[to]; ++member)
      if (member != rank()) receivers.push_back(member);
  };
  add(stage);
  if (stage > 0) add(stage - 1);
  if (stage < last) add(stage + 1);
  if (stage == 0 && last > 1) add(last);
  if (stage == last && last > 1 && sends_answers) add(0);
  for (const std::size_t to : receivers) TIDELINE_CHECK_OK(network_.connect(to));
  for (const std::size_t to : receivers) {
    Line& line = *(lines_[to] = std::make_unique<Line>());
    line.to = to;
    TIDELINE_CHECK_OK(guarded([&] { line.thread = std::thread([this, &line] { drain(line); }); }));
  }
  return {};
}

void StageLinks::drain(Line& line) {
  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [&] { return closing_ || !line.parcels.empty(); });
    if (line.parcels.empty() || !failure_) return;
    const Parcel& parcel = line.parcels.front();  // stays where it is until it has left
    lock.unlock();
    Status sent;
    if (const Status thrown = guarded([&] { sent = send_now(line.to, parcel); }); !thrown) sent = thrown;
    if (!sent) network_.hang_up();  // whoever waits here learns it at once
    lock.lock();
    line.parcels.pop_front();
    if (!sent && failure_) failure_ = sent;
    changed_.notify_all();
  }
}

Codec StageLinks::codec_of(std::uint32_t tag) const {
  const PieceKind kind = kind_of(tag);
  if (kind == PieceKind::kLabels || kind == PieceKind::kReplica) return {};
  const bool is_coarse = codec_.scheme == Scheme::kInt8 || codec_.scheme == Scheme::kInt8PerChannel;
  if (kind != PieceKind::kActivations && is_coarse) return {Scheme::kFloat16, codec_.packing};
  return codec_;
}

Status StageLinks::send_now(std::size_t to, const Parcel& parcel) {
  const std::span<const std::byte> raw = std::as_bytes(std::span(parcel.numbers));
  const Codec codec = codec_of(parcel.tag);
  if (codec.is_raw()) return network_.send_bytes(to, parcel.tag, raw);
  const TensorSpec spec{"", DType::kFloat32, {static_cast<std::int64_t>(parcel.numbers.size())}};
  TIDELINE_TRY(const Buffer encoded, encode(codec, {&spec, raw}));
  return network_.send_bytes(to, parcel.tag, encoded.span());
}

Status StageLinks::send(std::size_t to, PieceTag tag, std::vector<float> numbers) {
  const std::lock_guard lock(mutex_);
  if (!failure_) return failure_;
  lines_.at(to)->parcels.push_back({tag.number(), std::move(numbers)});
  changed_.notify_all();
  return {};
}

Result<std::vector<float>> StageLinks::receive(std::size_t from, PieceTag tag, std::size_t count) {
  while (true) {
    if (auto found = kept_.extract({from, tag.number()}); !found.empty()) {
      --kept_of_[from];
      return read(from, tag.number(), found.mapped().span(), count);
    }
    auto piece = network_.next(from);
    if (!piece) {
      // Why a connection of this stage's own has ended says more.
      const std::lock_guard lock(mutex_);
      return failure_ ? piece.error() : failure_.error();
    }
    if (piece->head.step == tag.number()) return read(from, tag.number(), piece->bytes.span(), count);
    if (kept_of_[from] == pieces_max_ || !kept_.emplace(std::pair(from, piece->head.step), std::move(piece->bytes)).second)
      return network_.accuse(from, "more pieces than a round has");
    ++kept_of_[from];
  }
}

Result<std::vector<float>> StageLinks::read(std::size_t from, std::uint32_t tag, std::span<const std::byte> bytes,
                                            std::size_t count) {
  const Codec codec = codec_of(tag);
  std::vector<float> numbers(count);
  const std::span<std::byte> into = std::as_writable_bytes(std::span(numbers));
  if (codec.is_raw()) {
    if (bytes.size() != into.size()) return network_.accuse(from, "a piece of the wrong length");
    if (!into.empty()) std::memcpy(into.data(), bytes.data(), into.size());
  } else {
    const auto head = read_encoded_head(bytes);
    const bool is_due = head && may_become(codec, head->used) && head->dtype == DType::kFloat32 && head->bytes == into.size();
    if (!is_due) return network_.accuse(from, "a piece with the wrong codec or length");
    Buffer scratch(head->used.packing == Packing::kNone ? 0 : head->body_bytes);
    if (!decode(*head, bytes, into, scratch.span())) return network_.accuse(from, "a piece that does not decode");
  }
  if (!std::all_of(numbers.begin(), numbers.end(), [](float number) { return std::isfinite(number); }))
    return network_.accuse(from, "a number that is not finite");
  return numbers;
}

Status StageLinks::finish() {
  std::unique_lock lock(mutex_);
  const auto has_left = [&] {
    return !failure_ || std::all_of(lines_.begin(), lines_.end(), [](const auto& each) { return each.second->parcels.empty(); });
  };
  while (!changed_.wait_for(lock, kLeaveLook, has_left))
    if (network_.is_over()) return Error{ErrorCode::kDisconnected, "this exchange was cancelled"};
  return failure_;
}

}  // namespace tideline::train
