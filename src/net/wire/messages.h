// The messages of the wire protocol as plain structs, and their bytes. The specification is docs/internals/protocol.md.
//
// Values; functions without state: thread-safe. No sockets, no threads: net/transport/channel.h moves the bytes.
// A decoder reads what a stranger sent: every length is checked against core/base/limits.h before anything is allocated, every
// byte must be accounted for, and anything wrong is kCorrupt. An encoder refuses with kInvalidArgument what its decoder would
// refuse.
//
//   std::vector<std::byte> meta;
//   TIDELINE_CHECK_OK(encode(Run{.epoch = 7, .stage = 0, .deadline_us = 50'000, .tensors = {{...}}}, meta));
//   TIDELINE_TRY(const Run run, decode<Run>(meta, payload_bytes));
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/result.h"
#include "core/codec/codec.h"
#include "core/tensor/tensor.h"
#include "net/wire/urgency.h"

namespace tideline::wire {

// HELLO --------------------------------------------------------------------------------------------------------------
// The first bytes in both directions, in a layout that no version changes.

inline constexpr std::size_t kHelloBytes = 256;
inline constexpr std::uint16_t kVersion = 2;  // the only one that this build speaks

enum class Role : std::uint8_t { kCaller = 1, kNode = 2 };
// Tensors and segments on one kind of connection, heartbeats and cancellation on the other, so that these never wait behind bulk.
enum class ConnectionKind : std::uint8_t { kData = 1, kControl = 2 };

// The optional roles of a node. Unknown bits are ignored.
enum Capability : std::uint64_t {
  kCapStreams = 1U << 0U,  // hosts streams (net/wire/stream_messages.h), which an embedded node does not
  kCapDealer = 1U << 1U,   // runs with --dealer
};

// Random, made by whoever calls; ties the connections of one caller together along the whole chain.
struct SessionId {
  std::array<std::uint8_t, 16> bytes{};
  auto operator<=>(const SessionId&) const = default;
};
// From the operating system's random source.
SessionId random_session_id();

struct Hello {
  std::uint16_t version_max = kVersion;
  std::uint16_t version_min = kVersion;
  Role role = Role::kCaller;
  ConnectionKind kind = ConnectionKind::kData;
  // 0 in a caller's HELLO and in a reply that accepts; else the ErrorCode of the refusal, with `message`. An ERROR frame
  // follows a refusal, with all fields.
  std::uint16_t status = 0;
  std::uint64_t capabilities = 0;
  SessionId session;
  std::string name;     // [A-Za-z0-9._-]{1,63}
  std::string message;  // printable ASCII, at most 147 bytes; encode cuts and cleans it
  bool operator==(const Hello&) const = default;
};

Result<std::array<std::byte, kHelloBytes>> encode_hello(const Hello& hello);
// kCorrupt for a wrong magic, checksum, number or name. Never fails because of the version: that is for check_version to say.
Result<Hello> decode_hello(std::span<const std::byte, kHelloBytes> bytes);
// A reply that refuses: `ours` with the error's code and text, which any release can show, and then its ERROR frame.
Result<std::vector<std::byte>> encode_refusal(Hello ours, const Error& error);

// The refusal of a peer that does not speak kVersion. `who`: "node 'edge'". Its code is kDisconnected, because a site treats
// such a node as offline: it fails over, and takes the node back after its upgrade.
Error other_version(std::string_view who, std::uint16_t theirs);
// other_version(), unless the peer's range of versions includes ours.
Status check_version(std::string_view who, const Hello& theirs);

// Frames -------------------------------------------------------------------------------------------------------------
// header (40 bytes) | meta (meta_bytes) | zeros to a multiple of 64 | payload (payload_bytes)

enum class FrameType : std::uint16_t {
  kError = 1,
  kPing = 2,
  kPong = 3,
  kGoodbye = 4,
  kSession = 5,  // these two: net/wire/link_messages.h
  kWatchStatus = 6,
  kReserve = 7,  // net/wire/reserve.h
  kHasSegments = 16,
  kSegmentsMissing = 17,
  kPutSegment = 18,
  kSegmentProgress = 19,
  kUninstall = 22,
  kUninstalled = 23,
  kInstallProgram = 24,
  kProgramInstalled = 25,
  kForward = 26,
  kOfferPieces = 27,  // these four: net/wire/piece_messages.h
  kPiecesHeld = 28,
  kFetchModel = 29,
  kFetchProgress = 30,
  kRun = 32,
  kResult = 33,
  kCredit = 35,
  kGetAnswer = 36,
  kAnswerPiece = 37,
  kGetStatus = 48,
  kNodeStatus = 49,
  kHireWorkers = 50,
  kWorkersHired = 51,
  // Streams that a node keeps up by itself: net/wire/stream_messages.h.
  kStartStream = 52,
  kEndStream = 53,
  kReadStreams = 54,
  kStreamNews = 55,
  kMeasureModel = 56,
  kGetProfile = 57,
  kProfilePiece = 58,
  // Between a coordinator of training and its workers, and among these: train/protocol/messages.h.
  kTrainSetup = 64,
  kTrainReady = 65,
  kTrainWork = 66,
  kTrainUpdate = 67,
  kTrainFetch = 68,
  kTrainState = 69,
  kTrainPiece = 70,
  // Those of the servers that hold a model's ranges: train/protocol/server_messages.h.
  kTrainServe = 80,
  kTrainServed = 81,
  kTrainPull = 82,
  kTrainRange = 83,
  kTrainPush = 84,
  kTrainApply = 85,
  kTrainCopy = 86,
  // Of strategies in stages: train/protocol/stage_messages.h.
  kTrainStage = 96,
  kTrainStaged = 97,
  kTrainMeasure = 98,
  kTrainMeasured = 99,
  // Two-party inference: net/wire/private_messages.h.
  kPrivateOpen = 112,
  kPrivateCircuit = 113,
  kPrivateReady = 114,
  kPrivateDeal = 115,
  kPrivateFetch = 116,
  kPrivateMaterial = 117,
  kPrivateBegin = 118,
  kPrivateRound = 119,
};
// "RUN", "RESULT", ...; "UNKNOWN" for numbers that are not above.
std::string_view to_string(FrameType type);

inline constexpr std::size_t kFrameHeaderBytes = 40;
// Where the payload begins. A multiple of 64, so that copies between buffers of that alignment stay aligned all the way.
inline constexpr std::size_t frame_head_bytes(std::size_t meta_bytes) { return (kFrameHeaderBytes + meta_bytes + 63) / 64 * 64; }

struct FrameHeader {
  FrameType type = FrameType::kError;
  std::uint64_t request_id = 0;  // an answer has its request's; 0 = about the connection
  std::uint64_t payload_bytes = 0;
  std::uint32_t meta_bytes = 0;
  std::uint32_t meta_crc32c = 0;  // with the zeros after it
  bool operator==(const FrameHeader&) const = default;
};

// REQUIRES: limits hold (the channel checks them).
std::array<std::byte, kFrameHeaderBytes> encode_frame_header(const FrameHeader& header);
// `head`: room for the header, then the meta. Pads it, and writes the header with the meta's length and checksum.
void complete_frame_head(FrameHeader header, std::vector<std::byte>& head);
// Checks magic, header checksum, type, limits::kFrameMetaBytesMax and limits::kFramePayloadBytesMax.
Result<FrameHeader> decode_frame_header(std::span<const std::byte, kFrameHeaderBytes> bytes);

// CRC-32C (Castagnoli), as in RFC 3720; by the processor's instruction where it has one. `seed` continues an earlier piece.
std::uint32_t crc32c(std::span<const std::byte> bytes, std::uint32_t seed = 0);

// Messages -----------------------------------------------------------------------------------------------------------
// Each has kType and, where it says so, a payload after the meta.

// The end of a request that failed, or of the connection (request id 0).
struct ErrorMessage {
  static constexpr FrameType kType = FrameType::kError;
  Error error;  // encode cuts its texts, and escapes what is not printable ASCII
  bool operator==(const ErrorMessage&) const = default;
};
// An error that blames no node yet gets the sender, `node`, and "node NAME: " as its context. Any other passes unchanged.
ErrorMessage to_message(Error error, std::string_view node);

// Payload: any bytes up to limits::kPingPayloadBytesMax, ignored. Answered by PONG with `reply_bytes` bytes of payload:
// round-trip time with none, goodput up or down with many.
struct Ping {
  static constexpr FrameType kType = FrameType::kPing;
  std::uint64_t reply_bytes = 0;  // at most limits::kPingPayloadBytesMax
  bool operator==(const Ping&) const = default;
};
struct Pong {
  static constexpr FrameType kType = FrameType::kPong;
  std::uint64_t received_bytes = 0;  // of the PING's payload
  std::uint64_t receive_ns = 0;      // from its header to its last byte
  bool operator==(const Pong&) const = default;
};

// From either side: no further request will be sent (caller) or taken (node: it drains) on this connection.
struct Goodbye {
  static constexpr FrameType kType = FrameType::kGoodbye;
  std::string reason;  // printable ASCII, at most limits::kWireMessageBytesMax
  bool operator==(const Goodbye&) const = default;
};

// Answered by SEGMENTS_MISSING with those that the node has not.
struct HasSegments {
  static constexpr FrameType kType = FrameType::kHasSegments;
  std::vector<Sha256> hashes;  // at most limits::kWireHashesMax
  bool operator==(const HasSegments&) const = default;
};
struct SegmentsMissing {
  static constexpr FrameType kType = FrameType::kSegmentsMissing;
  struct Entry {
    Sha256 hash;
    std::uint64_t have_bytes = 0;  // received before a disconnection: go on from there
    bool operator==(const Entry&) const = default;
  };
  std::vector<Entry> missing;
  bool operator==(const SegmentsMissing&) const = default;
};
// One piece of a segment package. Payload: the bytes from `offset` on, 1 to limits::kSegmentPieceBytes. Answered by
// SEGMENT_PROGRESS. An offset that is not what the node has is answered with what it has, and changes nothing.
struct PutSegment {
  static constexpr FrameType kType = FrameType::kPutSegment;
  Sha256 hash;
  std::uint64_t total_bytes = 0;  // of the package, at most limits::kSegmentBytesMax; the same in all pieces
  std::uint64_t offset = 0;
  bool operator==(const PutSegment&) const = default;
};
// `complete` only after the SHA-256 was verified and the package is stored; a wrong hash is ERROR kCorrupt and forgets the bytes.
struct SegmentProgress {
  static constexpr FrameType kType = FrameType::kSegmentProgress;
  Sha256 hash;
  std::uint64_t have_bytes = 0;
  bool complete = false;
  bool operator==(const SegmentProgress&) const = default;
};

// Forgets all stages of the session's plans up to and with `epoch`. Answered by UNINSTALLED.
struct Uninstall {
  static constexpr FrameType kType = FrameType::kUninstall;
  std::uint64_t epoch = 0;
  bool operator==(const Uninstall&) const = default;
};
struct Uninstalled {
  static constexpr FrameType kType = FrameType::kUninstalled;
  std::uint32_t stages = 0;  // how many went
  bool operator==(const Uninstalled&) const = default;
};

// What a session has of a node: a part of the engine's time, and of the link over which the stage calls. A node keeps to it when
// others want the same (node/daemon/shares.h).
struct Share {
  std::uint32_t compute_ppm = 0;             // millionths of the engine's time, at most limits::kShareMax; 0: none
  std::uint32_t burst_ms = 0;                // so far its requests may run ahead of the share, at most limits::kShareBurstMsMax
  std::uint64_t link_bytes_per_s = 0;        // of a stage that calls; 0: none
  std::uint64_t link_total_bytes_per_s = 0;  // what that link carries for all, at least the same; 0 without a share of it
  bool operator==(const Share&) const = default;
};

// Stages with the same name, `results` and settings use one cache on their node, whoever has installed them.
struct SharedCache {
  std::string name;          // as a node's
  Sha256 results;            // of all that a result depends on beside the features (net/client/shared_results.h)
  std::uint64_t member = 0;  // hits on results that were stored with the same number are the stage's own
  bool operator==(const SharedCache&) const = default;
};

// Answers that a stage's node keeps, by what its blocks have made so far.
struct StageCache {
  std::uint8_t number = 0;  // what a RESULT calls it; below limits::kExitsMax
  std::uint32_t size = 1;   // answers, 1 to kCacheEntriesMax
  // Of the largest one that is kept, at most limits::kFramePayloadBytesMax: its tensors' bytes and kTensorBytes for each. The
  // node sets so much aside for each answer.
  std::uint64_t answer_bytes = 1;
  static constexpr std::uint64_t kTensorBytes = 256;
  std::uint16_t distance = 0;  // the most bits in which keys may differ, to kFeatureKeyBits
  double check = 0;            // the share of hits that are computed all the same
  std::uint8_t eviction = 0;   // Eviction of core/base/cache_rules.h
  std::uint8_t same_by = 0;    // SameBy of models/output/result_type.h: whether a hit was right
  std::uint32_t classes = 1;   // of that rule
  // Up to kMaxAgeLimitMs. 0, only in stored programs: the node applies its default, and hits do not report their age.
  std::uint32_t max_age_ms = 0;
  std::optional<SharedCache> shared = {};  // only with a maximum age; nothing: the cache is for this stage alone
  bool operator==(const StageCache&) const = default;
};

// Other nodes that a stage asks at once. Their answers are there then, and zeros for a node that has not answered.
struct StageAsk {
  enum class What : std::uint8_t {
    kRun = 0,     // run a stage
    kFetch = 1,   // send what they have kept of an answer, whose receipt is what they get
    kAnswer = 2,  // run a stage whose answer is that to the whole request: of one node alone
  };
  struct Branch {
    std::string node;
    std::string address;             // "host:port"
    std::uint32_t stage = 0;         // 0 when it fetches
    std::vector<std::byte> program;  // of an InstallProgram the meta, whose epoch does not count; empty: the node has its stage
    // Positions among StageGate::tensors. With an empty tensor, or a receipt with the number 0, the node is not asked.
    std::vector<std::uint16_t> sends;
    // In the order in which it sends them. Those of the same name, of all branches, stand behind one another as one tensor.
    std::vector<TensorSpec> answers;
    bool operator==(const Branch&) const = default;
  };
  What what = What::kRun;
  std::uint32_t patience_ms = 0;  // for all answers; 0: as long as there is time
  Codec codec;                    // of what is sent
  std::vector<Branch> branches;   // 1 to limits::kNodeNextPerCallerMax
  TensorSpec present;             // one float32 for each branch, 1 when it has answered; without a name: there is none
  std::uint8_t endings = 0;       // the largest ending that a kAnswer may have
  bool operator==(const StageAsk&) const = default;
};

// A condition on the rest of a stage: where a head is sure of its answer, neither the blocks behind the gate run nor the next
// node is called, and what the head says is the answer to the whole request.
struct StageGate {
  static constexpr std::uint8_t kAsks = 255;
  std::uint8_t ending = 1;           // what the answer's RESULT says; from 1 on, 0 for a cache, and kAsks
  std::optional<Sha256> before;      // the stage's blocks up to here, from the gate before it on; none: there are none
  std::vector<std::string> tensors;  // what is there then
  std::optional<StageCache> cache;   // there with ending 0; the rest is then as it is here
  std::optional<StageAsk> ask;       // the same with kAsks
  Sha256 head;                       // reads some of them and makes `scores`
  std::vector<std::string> scores;   // the first of them is judged
  std::uint8_t measure = 0;          // ExitMeasure of models/model/exit_rule.h
  bool is_probability = false;       // the scores are probabilities; else their softmax is judged
  double threshold = 0;              // 0 to 1
  struct OfClass {
    std::uint32_t index = 0;
    double threshold = 0;
    bool operator==(const OfClass&) const = default;
  };
  std::vector<OfClass> classes;  // with thresholds of their own
  // Run when the request leaves here, on the scores: makes `outputs`. Without it there are none, and the scores are the answer.
  std::optional<Sha256> finish;
  std::vector<std::string> outputs;
  bool operator==(const StageGate&) const = default;
};

// One stage of a program, as its node needs it. Its id is its position in the plan's route.
struct ProgramStage {
  std::uint32_t id = 0;           // below limits::kPlanStagesMax; unique and ascending in its message
  std::optional<Sha256> segment;  // none: pass tensors on
  std::vector<std::string> inputs;
  std::vector<std::string> outputs;  // none: it answers with the word that the request is done, and no tensors
  // Fires with the caller's RUN, or with the answer to the call that stage `after` (before it in the message) has made.
  bool on_answer = false;
  std::uint32_t after = 0;  // 0 unless on_answer
  // Then answers its caller, or calls stage `next` of that node; the three are 0 and empty unless `calls`.
  bool calls = false;
  std::uint32_t next = 0;
  std::string next_node;
  std::string next_address;  // "host:port"
  // How its inputs arrive, and how its outputs leave. Any number that a byte holds: who installs it says whether it knows them.
  Codec codec_in;
  Codec codec_out;
  Share share;
  // Its outputs are an answer that is wanted at this node: they stay, and what leaves in their place is their Receipt. Only of a
  // stage that answers.
  bool keeps_answer = false;
  // Of them so many leave all the same, in front of the receipt, and are not kept. 0 unless keeps_answer; less than there are.
  std::uint16_t sent_outputs = 0;
  // The last inputs, which its node keeps: a KeptInput arrives in place of each. Only of a stage with a segment that fires with a
  // RUN, without gates and with raw inputs.
  std::uint16_t kept_inputs = 0;
  // In the order in which they are asked. `segment` is then what is left behind the last of them.
  std::vector<StageGate> gates;
  // Early answers may come to its call: those of the endings 1 to this one.
  std::uint8_t early_answers = 0;
  // Caches behind it say what they have done with a request: its call's RESULT may have `caches`.
  bool hears_caches = false;
  bool operator==(const ProgramStage&) const = default;
};
// A node's part of a program, whole: all stages of one epoch at once. Answered by PROGRAM_INSTALLED.
struct InstallProgram {
  static constexpr FrameType kType = FrameType::kInstallProgram;
  std::uint64_t epoch = 0;
  std::vector<ProgramStage> stages;  // 1 to limits::kPlanStagesMax
  bool operator==(const InstallProgram&) const = default;
};
struct ProgramInstalled {
  static constexpr FrameType kType = FrameType::kProgramInstalled;
  std::uint64_t epoch = 0;
  std::uint64_t load_ns = 0;  // of all segments together
  bool operator==(const ProgramInstalled&) const = default;
};

// A management message for a node further along the route, which answers it; the payload is the inner message's. The receiver
// takes the first hop off the path and passes the rest on, or the inner message itself when there is none.
struct Forward {
  static constexpr FrameType kType = FrameType::kForward;
  struct Hop {
    std::string node;
    std::string address;  // "host:port", as the node before it reaches it
    bool operator==(const Hop&) const = default;
  };
  std::vector<Hop> path;  // 1 to limits::kForwardHopsMax
  FrameType inner = FrameType::kGetStatus;
  std::vector<std::byte> meta;  // of the inner message
  bool operator==(const Forward&) const = default;
};
// What may be forwarded: management, and nothing that runs.
bool is_forwardable(FrameType type);

// kCoded: the payload is the encoded form of core/codec/codec.h, which says the rest itself. Which codec it must be is known at
// both ends by their stages.
enum class Encoding : std::uint8_t { kRaw = 0, kCoded = 1 };

struct WireTensor {
  std::uint16_t index = 0;  // into the stage's `inputs` (RUN) or `outputs` (RESULT)
  DType dtype = DType::kUndefined;
  Encoding encoding = Encoding::kRaw;
  std::vector<std::int64_t> shape;  // no unknown dimension
  // Of its payload; for kRaw what byte_size() says, for kCoded at most that and the encoded form's head.
  // Strings have their own length.
  std::uint64_t bytes = 0;
  bool operator==(const WireTensor&) const = default;
};
// kInvalidArgument or kUnsupported as byte_size.
Result<WireTensor> wire_tensor(std::uint16_t index, DType dtype, std::span<const std::int64_t> shape);
// The same in encoded form, of so many bytes.
Result<WireTensor> coded_tensor(std::uint16_t index, DType dtype, std::span<const std::int64_t> shape, std::uint64_t bytes);

// One request at one stage. Payload: the tensors' bytes, one after another, without padding.
struct Run {
  static constexpr FrameType kType = FrameType::kRun;
  std::uint64_t epoch = 0;
  std::uint32_t stage = 0;        // which of the plan's stages the receiver runs
  std::uint64_t deadline_us = 0;  // what is left; a duration, because clocks differ. 0 = it is over
  std::vector<WireTensor> tensors;
  // picture_geometry() of the frame that the tensors come from; 0: none. Only in a plan with a cache.
  std::uint64_t geometry = 0;
  // Above 0: it runs only on workers that no other request wants, and a higher rank goes first.
  std::uint16_t spare_rank = 0;
  // Above 0: the first stage that encodes "h264:qpN" codes this frame with it instead of N.
  std::uint8_t quantiser = 0;
  Urgency urgency = {};
  bool operator==(const Run&) const = default;
};

// Where the time went at one stage, by that node's own clock.
struct StageTiming {
  std::string node;
  std::uint32_t stage = 0;
  std::uint64_t receive_ns = 0;  // from the RUN's header to its last payload byte
  std::uint64_t queue_ns = 0;    // waiting for the engine
  std::uint64_t compute_ns = 0;  // in the engine, stretching included
  std::uint64_t send_ns = 0;     // of the RUN to the next node; 0 at the last stage
  std::uint64_t wait_ns = 0;     // from the end of that to the RESULT's header
  std::uint64_t return_ns = 0;   // receiving the RESULT's payload from the next node
  std::uint64_t total_ns = 0;    // from the RUN's header to the start of sending the RESULT back
  std::uint64_t input_bytes = 0;
  std::uint64_t output_bytes = 0;
  // Of its tensors, those that arrive and those that leave; with those of a stage that only hands an answer to its call on.
  std::uint64_t decode_ns = 0;
  std::uint64_t encode_ns = 0;
  // The connection to the next node, as TCP has measured it; 0: unknown.
  struct Path {
    std::uint64_t round_trip_ns = 0;
    std::uint64_t bytes_per_s = 0;
    std::uint64_t backlog_bytes = 0;  // unacknowledged before this request was sent
    bool operator==(const Path&) const = default;
  };
  Path path = {};
  // The recent utilisation of the node's workers, by all callers. 0: it is below half.
  std::uint8_t load_percent = 0;
  bool operator==(const StageTiming&) const = default;
};
// The answer to RUN. Payload as there.
// What a cache on the way has done with a request.
struct CacheWord {
  enum class What : std::uint8_t {
    kAnswered = 1,  // its answer is this one
    kRight = 2,     // it knew one that says the same, and the request was computed all the same
    kWrong = 3,     // ... that says something else
  };
  std::uint8_t cache = 0;  // StageCache::number
  What what = What::kAnswered;
  std::optional<std::uint32_t> age_ms =
      {};                  // of the repeated result; only with kAnswered, from a gate that was given a maximum age
  bool is_shared = false;  // another member of a shared cache has stored the result; only with an age
  bool operator==(const CacheWord&) const = default;
};

// A node that a stage has asked and that is not in the answer.
struct Absent {
  std::uint8_t gate = 0;  // which of the stage's asked it
  std::string node;
  ErrorCode code = ErrorCode::kDisconnected;
  std::string message;  // printable ASCII, at most kAbsentMessageMax; encode cuts and cleans it
  bool operator==(const Absent&) const = default;
};
inline constexpr std::size_t kAbsentMessageMax = 256;

struct RunResult {
  static constexpr FrameType kType = FrameType::kResult;
  std::uint64_t epoch = 0;
  std::vector<WireTensor> tensors;  // indices into the last stage's `outputs`
  std::vector<StageTiming> stages;  // each node appends its own on the way back: the last stage is first
  // By which gate it came early, and `tensors` are that one's; 0: by none.
  std::uint8_t ending = 0;
  std::vector<CacheWord> caches;
  std::vector<Absent> absent;
  bool operator==(const RunResult&) const = default;
};

// How much a node takes on one DATA connection before it has answered or passed on. With request id 0, from the accepting end as
// soon as the connection is open: so many requests and bytes more. With a request's id: that request has left the node's queue,
// and its credit is back before its answer is; an answer without a CREDIT before it gives it back too. One request larger than
// all bytes may be sent when nothing else is out.
struct Credit {
  static constexpr FrameType kType = FrameType::kCredit;
  std::uint32_t requests = 0;
  std::uint64_t bytes = 0;
  bool operator==(const Credit&) const = default;
};
// What a node of this build grants. Enough for a queue in front of the engine, one arriving and some under way on a long link.
inline constexpr std::uint32_t kCreditRequests = 16;
inline constexpr std::uint64_t kCreditBytes = 64u << 20;

// What travels home in place of an answer that a node keeps: one tensor of kInt64 and two numbers.
struct Receipt {
  std::uint64_t number = 0;  // of the answer, on that node
  bool is_written = false;   // into the node's folder of answers; else it is in memory alone
  static TensorSpec spec() { return {"receipt", DType::kInt64, {2}}; }
  bool operator==(const Receipt&) const = default;
};

// What a request brings in place of a tensor that a stage of its session has kept on the node: one tensor of kInt64 and three
// numbers.
struct KeptInput {
  std::uint64_t number = 0;  // of the answer that it is a part of, as its receipt says; 0: an empty tensor, of sizes 0 where open
  std::uint64_t place = 0;   // among the tensors that were kept of it
  bool is_last = false;      // the answer may go: no later request reads it
  static TensorSpec spec(std::string name) { return {std::move(name), DType::kInt64, {3}}; }
  bool operator==(const KeptInput&) const = default;
};

// An answer that a stage of this session has kept, from that byte of its tensors on. kNotFound when it has made room for others.
struct GetAnswer {
  static constexpr FrameType kType = FrameType::kGetAnswer;
  std::uint64_t number = 0;  // of its receipt
  std::uint64_t offset = 0;
  bool operator==(const GetAnswer&) const = default;
};
// Payload: of the tensors' bytes, one after another, those from `offset` on, at most limits::kAnswerPieceBytes.
struct AnswerPiece {
  static constexpr FrameType kType = FrameType::kAnswerPiece;
  std::vector<WireTensor> tensors;
  std::uint64_t offset = 0;
  bool operator==(const AnswerPiece&) const = default;
};

struct GetStatus {
  static constexpr FrameType kType = FrameType::kGetStatus;
  bool operator==(const GetStatus&) const = default;
};
struct NodeStatus {
  static constexpr FrameType kType = FrameType::kNodeStatus;
  std::string name;
  std::string version;  // of the program
  std::string engine;   // "ONNX Runtime 1.30.0"
  std::uint32_t threads = 0;
  std::uint64_t uptime_ms = 0;
  std::uint64_t memory_bytes = 0;        // resident
  std::uint64_t memory_limit_bytes = 0;  // 0 = none
  std::uint32_t connections = 0;
  std::uint32_t segments_stored = 0;
  std::uint32_t segments_loaded = 0;
  std::uint64_t requests_done = 0;
  std::uint64_t requests_failed = 0;
  std::uint32_t requests_running = 0;
  bool draining = false;
  std::uint64_t segments_dropped = 0;   // from memory, for others
  std::uint64_t segments_reloaded = 0;  // for a request, after that
  // How much of the last seconds its engine has computed, in millionths.
  std::uint32_t load_ppm = 0;
  // What segments and engine may take together; 0: no limit.
  std::uint64_t memory_max_bytes = 0;
  std::uint32_t streams = 0;  // that it keeps up by itself
  // Their cameras that send no pictures now.
  struct CameraAway {
    std::string camera;   // as the node's operator calls it
    std::string trouble;  // printable ASCII, at most limits::kWireMessageBytesMax
    bool operator==(const CameraAway&) const = default;
  };
  std::vector<CameraAway> cameras_away;  // at most limits::kNodeConnectionsMax
  std::uint32_t workers = 1;             // concurrent runs, 1 to limits::kEngineThreadsMax
  std::uint64_t clock_unix_ms = 0;
  std::uint64_t disk_free_bytes = 0;            // of the store's file system
  std::uint64_t certificate_expiry_unix_s = 0;  // 0 without TLS
  std::uint32_t reserved_ppm = 0;               // the engine shares of all callers
  double slowdown = 1;                          // by which it emulates a slower host
  bool is_optimised = true;                     // its build
  std::string open_to;                          // the networks that need no certificate, separated by spaces
  bool operator==(const NodeStatus&) const = default;
};

// Start workers of training, numbers `first` and up, whose data are `data` (a word as train/data reads it) in the folder that the
// node was given for them. They last as long as this connection.
struct HireWorkers {
  static constexpr FrameType kType = FrameType::kHireWorkers;
  std::uint32_t first = 0;
  std::uint32_t count = 1;  // 1 to limits::kNodeWorkersMax
  std::string data;         // at most limits::kTrainDataWordBytesMax
  bool operator==(const HireWorkers&) const = default;
};
struct WorkersHired {
  static constexpr FrameType kType = FrameType::kWorkersHired;
  std::vector<std::uint16_t> ports;  // of this node's host, in the workers' order
  bool operator==(const WorkersHired&) const = default;
};

// Files of such a model: external data in parts, and a batch of samples. All hashes fit into one meta.
inline constexpr std::size_t kMeasureFilesMax = 256;
// An hour, as the command line has it.
inline constexpr std::uint32_t kMeasureTimeMsMax = 3'600'000;
// A model to be measured on the node as `tideline profile` does. Its files have come as segments do (PUT_SEGMENT). Answered by
// PROFILE_PIECE, at once: measuring goes on by itself for as long as somebody asks for it.
struct MeasureModel {
  static constexpr FrameType kType = FrameType::kMeasureModel;
  enum class Kind : std::uint8_t {
    kModel = 0,    // the ONNX file, once; `name` is the file's
    kData = 1,     // external data; `name` is as the model has it, relative to it
    kConfig = 2,   // model.yaml, at most once; no name
    kPicture = 3,  // a sample for the input section; no name
    kValue = 4,    // an .npy; `name` is the input's
  };
  struct File {
    Kind kind = Kind::kModel;
    std::string name;
    Sha256 hash;
    bool operator==(const File&) const = default;
  };
  std::vector<File> files;          // at most kMeasureFilesMax; none: only what the node is
  std::vector<std::string> shapes;  // "NAME=1,3,224,224"
  std::uint32_t cut_width = 1;
  std::vector<std::string> codecs;  // whose answers are measured at every cut; none: the usual codecs, as far as the time goes
  std::uint32_t time_ms = 20'000;   // 1 to kMeasureTimeMsMax
  bool operator==(const MeasureModel&) const = default;
};
// How far a measurement is, and the profile from that byte on once it is done. Answered by PROFILE_PIECE, or by the ERROR with
// which it ended; kNotFound when nobody has asked for it for a while.
struct GetProfile {
  static constexpr FrameType kType = FrameType::kGetProfile;
  std::uint64_t number = 0;  // of PROFILE_PIECE
  std::uint64_t offset = 0;
  bool operator==(const GetProfile&) const = default;
};
// Payload: of the profile's file the bytes from `offset` on, at most limits::kAnswerPieceBytes.
struct ProfilePiece {
  static constexpr FrameType kType = FrameType::kProfilePiece;
  std::uint64_t number = 0;    // of the measurement; 0: nothing was to be measured
  std::uint32_t done_ppm = 0;  // millionths, at most limits::kShareMax
  std::string what;            // that is going on, for people
  std::uint64_t bytes = 0;     // of the whole profile; 0: it is not there yet
  std::uint64_t offset = 0;    // at most `bytes`
  Sha256 machine;              // of the node's processors: times are of such a machine
  std::uint32_t threads = 0;   // of one run
  std::string engine;          // "ONNX Runtime 1.30.0"
  // In the response to a request without files: the workers whose cores a lone run may take. 0: its threads are fixed.
  std::uint32_t cores = 0;
  bool operator==(const ProfilePiece&) const = default;
};

// Appends the meta of `message` to `meta`.
template <class Message>
Status encode(const Message& message, std::vector<std::byte>& meta);
// Whether a frame with this message may have a payload of that size: the tensors' sum, a piece of a segment, none, ...
template <class Message>
bool fits_payload(const Message& message, std::uint64_t payload_bytes);
// `payload_bytes` is the frame's: checked against what the message announces.
template <class Message>
Result<Message> decode(std::span<const std::byte> meta, std::uint64_t payload_bytes);

}  // namespace tideline::wire
