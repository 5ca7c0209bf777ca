// The messages of streams: a node reads a camera of its own, has the pictures answered under a plan, and keeps the answers until
// the coordinator that wanted them has them. docs/internals/protocol.md, section Streams.
//
// As in net/wire/messages.h: values; a decoder reads what a stranger sent.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/endpoints/camera_load.h"
#include "net/wire/messages.h"

namespace tideline::wire {

// A coordinator's claim to lead its fleet. A node accepts it if it is from the present holder, or has a higher term.
struct FleetClaim {
  Sha256 fleet;
  std::uint64_t term = 1;       // above 0
  std::uint64_t holder = 0;     // random, for each start of a coordinator
  std::uint64_t uptime_ms = 0;  // of that coordinator
  bool operator==(const FleetClaim&) const = default;
};

// Why a claim was refused.
struct HeldTerm {
  std::uint64_t term = 1;
  bool is_holder_newer = false;  // the holder is known to have started after the claimant
  bool operator==(const HeldTerm&) const = default;
};

// A sink to which the node publishes a stream's events. Its address is in a file on that node; only this name travels.
struct StreamSink {
  static constexpr std::size_t kClassesMax = 256;
  std::string name;
  // As in answers::AnswerFilter:
  std::vector<std::string> classes = {};
  double score = 0;
  bool changes = false;
  bool operator==(const StreamSink&) const = default;
};

// Answers a picture that looks like an earlier one with the answer to that one.
struct PictureGate {
  std::optional<double> least = 0.0;  // as in MotionGate (models/model/gate_section.h); may be absent only with `cells`
  // Instead of a motion filter: answers by how their pictures look, 0 to 64 bits apart. The cache's number has no meaning here.
  std::optional<StageCache> cache = {};
  // The rest of a motion filter. With max_age_ms 0, only in stored requests, there are no cells, the node applies its default
  // age, and repeated results do not report theirs.
  std::uint16_t cells = 0;
  std::uint8_t threshold = 0;
  std::uint32_t max_age_ms = 0;
  bool operator==(const PictureGate&) const = default;
};

// Begin a stream, or go on with it in another way: `id` says which. Payload: the tensors' bytes, description and result format.
// Answered by STREAM_NEWS without any stream, once its plan is installed.
struct StartStream {
  static constexpr FrameType kType = FrameType::kStartStream;
  Sha256 id;                      // made by who wants it; the same for one source of one task, whatever happens
  std::string task;               // for people
  std::string camera;             // as the node's operator calls it
  std::uint64_t interval_us = 1;  // from one picture to the next
  std::uint64_t patience_us = 1;  // for each answer
  std::uint32_t in_flight = 1;    // requests under way at once, at most limits::kStreamInFlightMax
  bool wants_pictures = false;    // whole ones beside the answers; otherwise what says their size
  // The inputs of the plan's first stage: a picture takes the place of `picture`, the others are the same in every request.
  std::uint16_t picture = 0;
  std::vector<WireTensor> tensors;
  // What is installed, node by node; the segments are there. The way to each begins behind the node that reads the camera.
  struct Part {
    std::vector<Forward::Hop> way;
    InstallProgram program;
    bool operator==(const Part&) const = default;
  };
  std::vector<Part> parts;
  std::vector<std::uint32_t> roots;              // StageRoots of net/client/report.h
  std::vector<TensorSpec> outputs;               // what the plan ends with
  std::vector<std::vector<TensorSpec>> endings;  // what comes early, by the `ending` of its gate, from 1 on
  std::vector<PictureGate> gates;                // that look at a picture before it is sent, in this order; each at most once
  // Above 0: `camera` is one of other nodes, which the plan asks. A picture is then the word for what they see at a moment
  // (runtime/camera/camera_moment.h), at most so old.
  std::uint32_t moment_age_ms = 0;
  // With sinks, the payload ends with the text from which the node builds events.
  std::vector<StreamSink> sinks = {};  // at most limits::kAnswerSinksMax
  std::uint32_t format_bytes = 0;
  // The claim is no part of the stream, and is not stored.
  std::optional<FleetClaim> claim = {};
  // Of a text that follows the tensors' bytes. The node stores it unread, for a coordinator that has lost its state.
  std::uint32_t description_bytes = 0;
  // The plan that the node uses while the first one fails, with the same inputs, outputs
  // and endings. Empty: there is none.
  std::vector<Part> fallback_parts = {};
  std::vector<std::uint32_t> fallback_roots = {};
  // The size to which video is scaled (runtime/camera/frame_scale.h). Empty: it is not.
  static constexpr std::size_t kFrameScaleBytesMax = 512;
  std::string frame_scale = {};
  bool takes_pixels = false;  // with a scale: frames are sent as uncompressed PNGs, not as JPEGs
  // A video file waits for the stream, so that none of its frames is skipped.
  bool every_frame = false;
  // The variants that the two plans run. Empty: the full model.
  std::string variant = {};
  std::string fallback_variant = {};
  // A TaskProgram (runtime/events/task.proto) follows the tensors' bytes.
  std::uint32_t program_bytes = 0;
  // Overdue requests also start on the fall-back plan (docs/internals/dispatch.md).
  struct Hedging {
    std::uint16_t spare_rank = 1;
    bool duplicates = true;
    std::uint32_t deadline_ms = 0;
    std::uint32_t first_ms = 0;  // predicted latencies
    std::uint32_t fallback_ms = 0;
    bool operator==(const Hedging&) const = default;
  };
  std::optional<Hedging> hedging = {};
  bool operator==(const StartStream&) const = default;
};

// Its camera is read no more. Answered as START_STREAM, also when there is none.
struct EndStream {
  static constexpr FrameType kType = FrameType::kEndStream;
  Sha256 id;
  bool keeps_answers = false;  // those that nobody has fetched wait, and START_STREAM goes on with its numbers
  std::optional<FleetClaim> claim = {};
  bool operator==(const EndStream&) const = default;
};

// What has come since, of some streams. Answered by STREAM_NEWS as soon as one of them has an answer, at the latest after the
// patience.
struct ReadStreams {
  static constexpr FrameType kType = FrameType::kReadStreams;
  std::uint32_t patience_ms = 0;  // the node may answer sooner
  struct Wanted {
    Sha256 id;
    std::uint64_t run = 0;   // as the last news said it; 0: none have come
    std::uint64_t done = 0;  // of that run: answers up to that number may be forgotten
    bool operator==(const Wanted&) const = default;
  };
  std::vector<Wanted> streams;  // at most limits::kNodeConnectionsMax: each has some
  bool wants_sinks = false;
  std::optional<FleetClaim> claim = {};
  // The reply is StreamNews::listed, at once, with the descriptions of `streams`. Nothing is read or acknowledged.
  bool wants_list = false;
  bool operator==(const ReadStreams&) const = default;
};

// One request of a stream, or several in a row that had no answer.
struct StreamAnswer {
  std::uint64_t number = 1;      // rising by one; of the last one when there are several
  std::int64_t taken_ms = 0;     // when the camera took the picture, since 1970
  std::uint64_t latency_us = 0;  // from the picture's arrival at the node to the answer
  std::uint32_t dropped = 0;     // pictures that nobody sent, since the request before
  std::uint32_t failed = 0;      // 0: here is the answer
  Error why = {};                // of the last one that failed
  struct Stage {
    std::string node;
    std::uint64_t compute_ns = 0;
    std::uint64_t coding_ns = 0;
    std::uint64_t bytes = 0;  // to the next node
    bool operator==(const Stage&) const = default;
  };
  std::vector<Stage> stages;
  std::vector<WireTensor> tensors;  // raw
  std::uint32_t picture_bytes = 0;  // behind the tensors' bytes: a JPEG, or its head
  std::uint8_t ending = 0;          // as RunResult has it, also of an answer that is repeated
  std::vector<CacheWord> caches;    // the same
  std::vector<CacheWord> gates;     // of StartStream::gates, by position
  std::vector<Absent> absent;       // as RunResult has it; only of a stream with moments
  std::string variant = {};         // empty: the full model
  bool operator==(const StreamAnswer&) const = default;
};

// A stream as its node lists it.
struct ListedStream {
  Sha256 id;
  std::string task;
  std::chrono::seconds unread{0};  // since a coordinator last fetched its results
  std::uint64_t waiting = 0;       // results
  std::string camera = {};
  bool is_paused = false;
  bool is_on_fallback = false;
  std::uint32_t description_bytes = 0;  // in the payload
  bool operator==(const ListedStream&) const = default;
};

// Payload: of each answer the tensors' bytes and the picture; then the descriptions of the listed streams.
struct StreamNews {
  static constexpr FrameType kType = FrameType::kStreamNews;
  struct Stream {
    std::uint16_t index = 0;  // among those that were asked for
    bool exists = true;       // false: this node knows nothing of it, and the rest says nothing
    bool is_up = false;       // pictures come
    bool has_ended = false;   // it was a file, and that is over
    // At random, when the node first heard of the stream: numbers begin anew with another one.
    std::uint64_t run = 0;
    std::uint64_t pictures = 0;         // that came since the camera was opened
    std::uint64_t damaged = 0;          // besides
    std::uint64_t waiting = 0;          // answers that are kept, with those here
    std::uint64_t lost = 0;             // of all times: answers that had to make room
    std::string trouble;                // why no pictures come, or why none are sent; printable ASCII
    bool lacks_plan = false;            // a node has lost a segment: the stream has to be started again
    std::vector<StreamAnswer> answers;  // at most limits::kAnswersKeptPerSession
    bool is_on_fallback = false;
    bool lacks_fallback = false;         // it has a fall-back plan, which could not be installed
    camera::CameraLoad load = {};        // cores travel in millionths
    std::vector<std::byte> counts = {};  // SourceCounts of task.proto
    bool operator==(const Stream&) const = default;
  };
  std::vector<Stream> streams;
  // As answers::SinkStatus.
  struct Sink {
    static constexpr std::size_t kErrorBytesMax = 200;
    std::string name;
    std::string kind;
    std::uint64_t delivered = 0;
    std::uint64_t queued = 0;
    std::uint64_t lost = 0;
    std::string error = {};
    std::string last_error = {};
    bool operator==(const Sink&) const = default;
  };
  std::vector<Sink> sinks = {};           // of the node, if the request wants them; at most limits::kAnswerSinksMax
  std::vector<ListedStream> listed = {};  // at most limits::kNodeConnectionsMax, running ones first
  std::optional<HeldTerm> refused = {};   // the request's claim was, and nothing else has been done
  bool operator==(const StreamNews&) const = default;
};

template <>
bool fits_payload(const StartStream&, std::uint64_t);
template <>
bool fits_payload(const EndStream&, std::uint64_t);
template <>
bool fits_payload(const ReadStreams&, std::uint64_t);
template <>
bool fits_payload(const StreamNews&, std::uint64_t);

// Of an answer's tensors and its picture.
std::uint64_t payload_bytes_of(const StreamAnswer& answer);

}  // namespace tideline::wire
