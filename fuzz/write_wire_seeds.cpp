// write_wire_seeds DIR: one file per message under DIR/frame and DIR/handshake, and one per codec under DIR/codec, and streams
// under DIR/compact_frame, as the fuzz targets read them.
#include <array>
#include <cstdio>
#include <fstream>

#include "net/wire/compact_frame.h"
#include "net/wire/link_messages.h"
#include "net/wire/piece_messages.h"
#include "net/wire/reserve.h"
#include "net/wire/samples.h"
#include "net/wire/stored_messages.h"

using namespace tideline;
using namespace tideline::wire;

namespace {

void write(const std::string& path, std::span<const std::byte> bytes) {
  std::ofstream file(path, std::ios::binary);
  file.put(1);  // arrives at once; checksums are made right when it was changed
  file.write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
}

template <class Message>
void write_message(const std::string& path, const Message& message) {
  FrameHeader header{.type = Message::kType, .request_id = 42, .payload_bytes = Samples(0).payload_for(message)};
  std::vector<std::byte> bytes(kFrameHeaderBytes);
  if (!encode(message, bytes)) return;
  complete_frame_head(header, bytes);
  bytes.resize(bytes.size() + header.payload_bytes, std::byte{0x5a});
  write(path, bytes);
}

template <class Message>
void write_frame(const std::string& folder) {
  // The fullest of some that are still small.
  Message message;
  std::size_t size = 0;
  for (unsigned seed = 0; seed < 100; ++seed) {
    Samples samples(seed);
    Message other = samples.make<Message>();
    std::vector<std::byte> meta;
    if (!encode(other, meta) || meta.size() <= size || meta.size() > 700 || samples.payload_for(other) > 4000) continue;
    message = std::move(other);
    size = meta.size();
  }
  write_message(folder + "/frame/" + std::string(to_string(Message::kType)), message);
}

void write_coded_frames(const std::string& folder) {
  ProgramStage stage{.id = 3, .inputs = {"x"}, .outputs = {"x"}};
  stage.codec_in = {Scheme::kInt8PerChannel, Packing::kZstd};
  stage.codec_out = {Scheme::kFloat16, Packing::kNone};
  write_message(folder + "/frame/INSTALL_PROGRAM-codecs", InstallProgram{.epoch = 7, .stages = {stage}});
  stage.codec_in = stage.codec_out = {};
  stage.calls = true;
  stage.next = 4;
  stage.next_node = "cloud";
  stage.next_address = "127.0.0.1:7411";
  stage.share = {.compute_ppm = 250'000, .burst_ms = 200, .link_bytes_per_s = 125'000, .link_total_bytes_per_s = 1'000'000};
  write_message(folder + "/frame/INSTALL_PROGRAM-share", InstallProgram{.epoch = 7, .stages = {stage}});
  StageGate gate{.ending = 1, .before = Sha256{}, .tensors = {"y"}, .scores = {"exit"}, .threshold = 0.5, .classes = {{3, 0.25}}};
  gate.finish = Sha256{};
  gate.outputs = {"classes"};
  stage.gates = {gate};
  stage.early_answers = 2;
  write_message(folder + "/frame/INSTALL_PROGRAM-gates", InstallProgram{.epoch = 7, .stages = {stage}});
  StageGate cache{.ending = 0, .tensors = {"y"}};
  cache.cache = StageCache{.number = 1, .size = 100, .answer_bytes = 4000, .distance = 8, .check = 0.02};
  stage.gates.push_back(cache);
  stage.hears_caches = true;
  write_message(folder + "/frame/INSTALL_PROGRAM-caches", InstallProgram{.epoch = 7, .stages = {stage}});
  write_message(folder + "/frame/RESULT-shared-hit", RunResult{.epoch = 7, .caches = {{.age_ms = 5, .is_shared = true}}});
  StageGate asks{.ending = StageGate::kAsks, .tensors = {"y"}};
  asks.ask = StageAsk{.patience_ms = 200, .present = {"present", DType::kFloat32, {1}}};
  asks.ask->branches.push_back({.node = "camera", .address = "127.0.0.1:7412", .stage = 9, .program = {}, .sends = {0}});
  asks.ask->branches.back().answers = {{"scores", DType::kFloat32, {1, 10}}};
  stage.gates = {asks};
  stage.hears_caches = false;
  write_message(folder + "/frame/INSTALL_PROGRAM-asks", InstallProgram{.epoch = 7, .stages = {stage}});
  const WireTensor tensor = coded_tensor(0, DType::kFloat32, std::array<std::int64_t, 3>{1, 4, 16}, 100).value();
  write_message(folder + "/frame/RUN-coded", Run{.epoch = 7, .stage = 3, .deadline_us = 1000, .tensors = {tensor}});
  write_message(folder + "/frame/RUN-quantiser", Run{.epoch = 7, .deadline_us = 1000, .tensors = {tensor}, .quantiser = 36});
  const Urgency urgency{.has_deadline = true, .grace_ms = 500, .priority = 3, .fleet = 9, .cores = CoreUse::kAll};
  write_message(folder + "/frame/RUN-urgency", Run{.epoch = 7, .deadline_us = 1000, .tensors = {tensor}, .urgency = urgency});
  write_message(folder + "/frame/PROFILE_PIECE-cores", ProfilePiece{.cores = 4});
  RunResult result{.epoch = 7, .tensors = {tensor}};
  result.stages.push_back({.node = "server", .stage = 3, .compute_ns = 5, .decode_ns = 6, .encode_ns = 7});
  write_message(folder + "/frame/RESULT-coded", result);
  result.ending = 2;
  write_message(folder + "/frame/RESULT-early", result);
  result.caches = {{.cache = 1, .what = CacheWord::What::kRight}};
  write_message(folder + "/frame/RESULT-cached", result);
  result.absent = {{.gate = 0, .node = "camera", .message = "did not answer in time"}};
  write_message(folder + "/frame/RESULT-absent", result);
  write_message(folder + "/frame/OFFER_PIECES", OfferPieces{sha256("segment"), 100, 10, {{40, sha256("piece")}}});
  write_message(folder + "/frame/PIECES_HELD", PiecesHeld{10, false, {0, 1}});
  write_message(folder + "/frame/FETCH_MODEL", FetchModel{"owner/name", std::string(40, 'a'), sha256("model"), 100});
  write_message(folder + "/frame/FETCH_PROGRESS", FetchProgress{10, false});
  std::vector<std::byte> stored(kFrameHeaderBytes);
  const StreamAnswer failed{.failed = 1,
                            .why = with_fix({ErrorCode::kDisconnected, "gone", ErrorReason::kDraining, "edge"}, "wait")};
  (void)encode_stored({failed, 7, 8}, stored);
  complete_frame_head({.type = FrameType::kStreamNews}, stored);
  write(folder + "/frame/stored-failure", stored);
  write_message(folder + "/frame/SESSION", SessionControl{});
  write_message(folder + "/frame/WATCH_STATUS", WatchStatus{250});
  write_message(folder + "/frame/RESERVE",
                Reserve{.path = {"server"}, .stages = {{1, {500'000, 100, 10, 20}}, {3, {}}}, .claim = FleetClaim{}});
}

// Each codec reachable in one step, and a tensor for each to be encoded.
void write_codecs(const std::string& folder) {
  std::vector<float> numbers(4 * 24);
  for (std::size_t i = 0; i < numbers.size(); ++i) numbers[i] = static_cast<float>(i % 13) - 4;
  const TensorSpec spec{"x", DType::kFloat32, {1, 4, 24}};
  for (std::size_t i = 0; i < codecs().size(); ++i) {
    const auto encoded = encode(codecs()[i].codec, {&spec, std::as_bytes(std::span(numbers))});
    std::ofstream file(folder + "/codec/" + std::string(codecs()[i].name), std::ios::binary);
    file.put(0);
    file.write(reinterpret_cast<const char*>(encoded->data()), static_cast<std::streamsize>(encoded->size()));
    std::ofstream tensor(folder + "/codec/tensor-" + std::string(codecs()[i].name), std::ios::binary);
    for (const int byte : {1, static_cast<int>(i), 0, 0, 3}) tensor.put(static_cast<char>(byte));
    tensor.write(reinterpret_cast<const char*>(numbers.data()), static_cast<std::streamsize>(numbers.size() * sizeof(float)));
  }
  // The range coder takes only 8-bit tensors.
  std::vector<std::byte> features(std::size_t{4} * 6 * 6);
  for (std::size_t i = 0; i < features.size(); ++i) features[i] = static_cast<std::byte>(i % 7 == 0 ? i / 9 : i % 2);
  const TensorSpec map{"x", DType::kInt8, {1, 4, 6, 6}};
  const auto ranged = encode({Scheme::kRaw, Packing::kRange}, {&map, features});
  std::ofstream(folder + "/codec/raw+range-int8", std::ios::binary)
      .put(0)
      .write(reinterpret_cast<const char*>(ranged->data()), static_cast<std::streamsize>(ranged->size()));
  for (const TensorSpec& images :
       {TensorSpec{"colour", DType::kUint8, {24, 32, 3}}, {"grey-batch", DType::kUint8, {2, 32, 40, 1}}}) {
    std::vector<std::byte> pixels(byte_size(images.dtype, images.shape).value());
    for (std::size_t i = 0; i < pixels.size(); ++i) pixels[i] = static_cast<std::byte>(i / 12);
    const auto encoded = encode(find_codec(kDefaultJpegCodec).value(), {&images, pixels});
    std::ofstream file(folder + "/codec/jpeg-" + images.name, std::ios::binary);
    file.put(0);
    file.write(reinterpret_cast<const char*>(encoded->data()), static_cast<std::streamsize>(encoded->size()));
  }
}

// Several of one type, so that all but the first refer to their predecessor.
template <class Message>
void write_compact_frames(const std::string& folder) {
  CompactHeads heads;
  std::vector<std::byte> bytes;
  for (unsigned seed = 0; bytes.size() < 300; ++seed) {
    Samples samples(seed);
    std::vector<std::byte> meta;
    if (!encode(samples.make<Message>(), meta) || meta.size() > 300) continue;
    const FrameHeader header{.type = Message::kType,
                             .request_id = seed,
                             .payload_bytes = seed % 5,
                             .meta_bytes = static_cast<std::uint32_t>(meta.size())};
    heads.encode(header, meta, bytes);
    heads.commit();
    bytes.resize(bytes.size() + header.payload_bytes);
  }
  write(folder + "/compact_frame/" + std::string(to_string(Message::kType)), bytes);
}

template <class... Messages>
void write_frames(const std::string& folder) {
  (write_frame<Messages>(folder), ...);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const std::string folder = argv[1];
  write_frames<ErrorMessage, Ping, Pong, Goodbye, HasSegments, SegmentsMissing, PutSegment, SegmentProgress, Uninstall,
               Uninstalled, InstallProgram, ProgramInstalled, Forward, Run, RunResult, Credit, GetAnswer, AnswerPiece, GetStatus,
               NodeStatus, HireWorkers, WorkersHired, StartStream, EndStream, ReadStreams, StreamNews, MeasureModel, GetProfile,
               ProfilePiece>(folder);
  write_coded_frames(folder);
  write_compact_frames<Ping>(folder);
  write_compact_frames<Run>(folder);
  write_compact_frames<RunResult>(folder);
  write_codecs(folder);
  Hello hello{.name = "camera-1"};
  write(folder + "/handshake/caller", encode_hello(hello).value());
  hello.role = Role::kNode;
  hello.name = "edge";
  write(folder + "/handshake/node", encode_hello(hello).value());
  write(folder + "/handshake/refusal", encode_refusal(hello, {ErrorCode::kOverloaded, "256 connections are open"}).value());
  hello.version_min = hello.version_max = 9;
  write(folder + "/handshake/future", encode_hello(hello).value());
  return 0;
}
