// Peer::push_segment(): offers the pieces of a file, and sends those that the node lacks (docs/internals/uploads.md).
#include <algorithm>
#include <array>
#include <deque>
#include <optional>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/mutex.h"
#include "core/base/refusals.h"
#include "core/platform/thread_pool.h"
#include "net/client/divided_file.h"
#include "net/client/peer.h"
#include "net/client/uploads.h"

namespace tideline {
namespace {

constexpr Bytes kOfferedPieceBytes = sizeof(std::uint32_t) + sizeof(Sha256);
// A node that keeps sending the upload back would never let it end.
constexpr int kSetbacksMax = 3;

// The thread that calls run() decides everything. Other threads only exchange one chunk for its confirmation.
class SegmentUpload {
 public:
  struct File {
    const Sha256& hash;
    const ByteSource& bytes;
    const std::vector<ByteRange>& tensors;
  };

  SegmentUpload(Peer& peer, const Peer::Path& via, const File& file, Uploads::Transfer& transfer,
                const std::function<void(std::uint64_t)>& progress)
      : peer_(peer),
        via_(via),
        file_(file),
        transfer_(transfer),
        progress_(progress),
        offers_(file.bytes.size() > Uploads::kSmallFileBytes) {}
  ~SegmentUpload() { stop_.cancel(); }
  SegmentUpload(const SegmentUpload&) = delete;
  SegmentUpload& operator=(const SegmentUpload&) = delete;

  Status run(std::uint64_t from_byte, const CancelToken& cancel) {
    const auto interrupted = cancel.watch([this] { stop_.cancel(); });
    std::uint64_t furthest = have_ = from_byte;
    for (int setbacks = 0; !is_complete_;) {
      if (have_ >= file_.bytes.size()) return misbehaves("reports more bytes than the segment has");
      if (setbacks > kSetbacksMax) return misbehaves("does not store the chunks of a segment");
      transfer_.await_turn(stop_);
      const std::uint64_t before = have_;
      const Status sent = send_batch();
      if (cancel.cancelled() && !is_complete_) return Error{ErrorCode::kCancelled, "interrupted"};
      TIDELINE_CHECK_OK(sent);
      if (have_ > furthest) setbacks = 0;
      if (have_ <= before) ++setbacks;
      furthest = std::max(furthest, have_);
    }
    return {};
  }

 private:
  struct Chunk {
    ByteRange range;
    std::uint64_t expected = 0;  // what the node has afterwards, with the pieces that it adds
    bool is_full = false;
    Bytes in_flight = 0;
    SteadyTime began{};
    SteadyTime ended{};
    Result<wire::SegmentProgress> reply = Error{ErrorCode::kOverloaded, "out of memory or threads"};
  };

  Error misbehaves(std::string_view how) const {
    const std::string node = via_.empty() ? peer_.name() : via_.back().node;
    return {ErrorCode::kCorrupt, fmt::format("node '{}' {}", node, how), ErrorReason::kBadReply, node};
  }

  template <class Reply, class Request>
  Result<Reply> ask(const Request& request, std::string_view bytes) {
    std::vector<std::byte> meta;
    TIDELINE_CHECK_OK(wire::encode(request, meta));
    const std::span<const std::byte> piece = std::as_bytes(std::span(bytes));
    const ConstPieces payload(&piece, bytes.empty() ? 0 : 1);
    const Patience patience(transfer_deadline(meta.size() + bytes.size()), stop_);
    TIDELINE_TRY(const Peer::Answer reply, via_.empty() ? peer_.relay(Request::kType, meta, payload, patience)
                                                        : peer_.relay({via_, Request::kType, meta}, payload, patience));
    return decode<Reply>({{.type = reply.type, .payload_bytes = reply.payload.size()}, reply.meta});
  }

  void advance(std::uint64_t have, bool is_complete, Bytes sent = 0) {
    is_complete_ = is_complete_ || is_complete;
    have_ = is_complete_ ? file_.bytes.size() : have;
    transfer_.advance(have_, sent);
    if (progress_) progress_(have_);
  }

  // Sets missing_ and batch_end_.
  Status offer() {
    if (!divided_) {
      TIDELINE_TRY(divided_, DividedFile::divide(file_.bytes, file_.tensors));
    }
    wire::OfferPieces offer{file_.hash, file_.bytes.size(), divided_->at(have_).offset, {}};
    // The list is in flight too.
    const Bytes room = std::max(transfer_.window().bytes(), UploadWindow::kChunkBytesMin);
    TIDELINE_TRY(offer.pieces, divided_->describe(have_, std::min<Bytes>(room / kOfferedPieceBytes, wire::kOfferedPiecesMax)));
    TIDELINE_TRY(const auto reply, ask<wire::PiecesHeld>(offer, {}));
    if (!reply.held.empty() && reply.held.size() != offer.pieces.size()) return misbehaves("responds to another offer");
    advance(reply.have_bytes, reply.complete);
    batch_end_ = offer.offset;
    for (std::size_t i = 0; i < reply.held.size(); ++i) {
      const std::uint64_t begin = std::max(batch_end_, have_);
      batch_end_ += offer.pieces[i].bytes;
      if (reply.held[i] != 0 || batch_end_ <= begin) continue;
      if (missing_.empty() || missing_.back().end() != begin) missing_.push_back({begin, 0});
      missing_.back().size += batch_end_ - begin;
    }
    return {};
  }

  // Until all missing pieces of one offer are there, the node has something unexpected, or the turn is over.
  Status send_batch() {
    missing_.clear();
    if (offers_) {
      TIDELINE_CHECK_OK(offer());
    } else {
      batch_end_ = file_.bytes.size();
      missing_.push_back({have_, batch_end_ - have_});
    }
    for (bool is_first = true; !missing_.empty() || chunks_in_flight_ > 0;) {
      const SteadyTime due = next_start();
      if (std::optional<Chunk> confirmed = await_chunk(due)) {
        TIDELINE_CHECK_OK(confirm(*confirmed));
      } else if (!is_first && may_stop_here() && transfer_.is_turn_over()) {
        missing_.clear();
      } else {
        start_chunk();
        is_first = false;
      }
    }
    return {};
  }

  // Only whole pieces are of use to the upload that has the next turn.
  bool may_stop_here() const { return !offers_ || divided_->at(missing_.front().offset).offset == missing_.front().offset; }

  std::size_t lanes() const { return offers_ && !has_one_connection_ ? transfer_.window().lanes() : 1; }

  SteadyTime next_start() const {
    const UploadWindow& window = transfer_.window();
    if (missing_.empty() || chunks_in_flight_ >= lanes() || bytes_in_flight_ >= window.bytes()) return kNoDeadline;
    return started_at_ + std::chrono::duration_cast<Nanos>(window.spacing());
  }

  void start_chunk() {
    ByteRange& next = missing_.front();
    const UploadWindow& window = transfer_.window();
    const Bytes wanted = std::min<Bytes>(window.chunk_bytes() * window.lanes() / lanes(), limits::kSegmentPieceBytes);
    Chunk chunk{.range = {next.offset, std::min(wanted, next.size)}};
    if (offers_ && transfer_.is_turn_over())
      chunk.range.size = std::min(chunk.range.size, divided_->at(next.offset).end() - next.offset);
    chunk.is_full = chunk.range.size == wanted;
    next = {chunk.range.end(), next.size - chunk.range.size};
    if (next.size == 0) missing_.pop_front();
    chunk.expected = missing_.empty() ? batch_end_ : missing_.front().offset;
    chunk.in_flight = bytes_in_flight_ += chunk.range.size;
    ++chunks_in_flight_;
    started_at_ = std::chrono::steady_clock::now();
    if (lanes() == 1 || !senders_.post([this, chunk] { exchange(chunk); })) exchange(chunk);
  }

  void exchange(Chunk chunk) {
    guarded("uploading a segment", [&] {
      const auto bytes = file_.bytes.slice(chunk.range.offset, chunk.range.size).read();
      chunk.began = std::chrono::steady_clock::now();
      chunk.reply = bytes
                        ? ask<wire::SegmentProgress>(wire::PutSegment{file_.hash, file_.bytes.size(), chunk.range.offset}, *bytes)
                        : bytes.error();
    });
    chunk.ended = std::chrono::steady_clock::now();
    const MutexLock lock(mutex_);
    *std::ranges::find_if(ended_, [](const auto& place) { return !place; }) = std::move(chunk);
    has_ended_.notify_all();
  }

  // The first that has ended by then.
  std::optional<Chunk> await_chunk(SteadyTime until) {
    if (chunks_in_flight_ == 0) {
      if (const SteadyTime now = std::chrono::steady_clock::now(); now < until) (void)stop_.wait_for(until - now);
      return std::nullopt;
    }
    MutexLock lock(mutex_);
    while (true) {
      const auto first = std::ranges::min_element(
          ended_, {}, [](const std::optional<Chunk>& chunk) { return chunk ? chunk->range.offset : ~std::uint64_t{0}; });
      if (*first) return std::exchange(*first, std::nullopt);
      if (!has_ended_.wait_until(lock, until)) return std::nullopt;
    }
  }

  Status confirm(const Chunk& chunk) {
    --chunks_in_flight_;
    bytes_in_flight_ -= chunk.range.size;
    if (!chunk.reply) {
      // A node at its limit of connections has still room for the first.
      if (chunk.reply.error().code != ErrorCode::kOverloaded || chunk.in_flight == chunk.range.size) return chunk.reply.error();
      has_one_connection_ = true;
      missing_.clear();
      return {};
    }
    const bool is_expected = chunk.reply->have_bytes == chunk.expected;
    if (!is_expected) missing_.clear();
    // The time of the last chunk includes writing the file to the disk.
    if (chunk.is_full && !chunk.reply->complete)
      transfer_.window().observe(chunk.in_flight, chunk.ended - chunk.began, chunk.ended);
    advance(is_expected ? std::max(have_, chunk.expected) : chunk.reply->have_bytes, chunk.reply->complete, chunk.range.size);
    return {};
  }

  Peer& peer_;
  const Peer::Path& via_;
  const File file_;
  Uploads::Transfer& transfer_;
  const std::function<void(std::uint64_t)>& progress_;
  const CancelToken stop_;

  const bool offers_;
  bool has_one_connection_ = false;
  std::optional<DividedFile> divided_;
  std::uint64_t have_ = 0;
  bool is_complete_ = false;
  std::deque<ByteRange> missing_;  // of this batch, and not sent yet
  std::uint64_t batch_end_ = 0;
  std::size_t chunks_in_flight_ = 0;
  Bytes bytes_in_flight_ = 0;
  SteadyTime started_at_{};

  Mutex mutex_;
  Condition has_ended_;
  // Fixed, so that reporting a chunk's end cannot fail.
  std::array<std::optional<Chunk>, UploadWindow::kLanesMax> ended_ TIDELINE_GUARDED_BY(mutex_);
  ThreadPool senders_;  // last: its jobs use the others
};

}  // namespace

Status Peer::push_segment(const Sha256& hash, const ByteSource& bytes, std::uint64_t from_byte, const CancelToken& cancel,
                          const std::function<void(std::uint64_t)>& progress, const Path& via,
                          const std::vector<ByteRange>& tensors) {
  std::string route = to_string(options_.address);
  for (const wire::Forward::Hop& hop : via) route += " " + hop.address;
  Uploads::Transfer transfer(options_.transport->shared<Uploads>(), via.empty() ? name_ : via.back().node, std::move(route),
                             from_byte, bytes.size());
  return SegmentUpload(*this, via, {hash, bytes, tensors}, transfer, progress).run(from_byte, cancel);
}

}  // namespace tideline
