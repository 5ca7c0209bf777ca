// Random valid messages from a seed: for the tests of the codecs and the seeds of the fuzz targets.
#pragma once

#include <algorithm>
#include <random>

#include "core/base/cache_rules.h"
#include "core/base/error_reason.h"
#include "net/wire/messages.h"
#include "net/wire/stream_messages.h"

namespace tideline::wire {

class Samples {
 public:
  explicit Samples(unsigned seed) : random_(seed) {}

  std::uint64_t number(std::uint64_t max) { return std::uniform_int_distribution<std::uint64_t>(0, max)(random_); }
  // Often at the edges, where mistakes live.
  std::uint64_t number64() { return number(3) == 0 ? (number(1) == 0 ? 0 : ~std::uint64_t{0}) : number(~std::uint64_t{0}); }
  std::uint32_t number32() { return static_cast<std::uint32_t>(number64()); }
  std::string name() {
    static constexpr std::string_view kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    std::string text(1, kLetters[number(61)]);
    for (std::uint64_t i = number(62); i > 0; --i) text += kLetters[number(kLetters.size() - 1)];
    return text;
  }
  std::string message(std::size_t max) {
    std::string text;
    for (std::uint64_t i = number(3) == 0 ? max : number(30); i > 0; --i) text += static_cast<char>(0x20 + number(0x7e - 0x20));
    return text;
  }
  std::string text(std::size_t max) {
    std::string text;
    for (std::uint64_t i = number(max); i > 0; --i) text += static_cast<char>(number(255));
    return text;
  }
  Sha256 hash() {
    Sha256 hash;
    for (auto& byte : hash.bytes) byte = static_cast<std::uint8_t>(number(255));
    return hash;
  }
  WireTensor tensor(std::uint16_t index) {
    static constexpr DType kTypes[] = {DType::kFloat32, DType::kUint8, DType::kInt64, DType::kFloat16, DType::kBool};
    std::vector<std::int64_t> shape;
    for (std::uint64_t i = number(5); i > 0; --i) shape.push_back(static_cast<std::int64_t>(number(9)));
    return wire_tensor(index, kTypes[number(4)], shape).value();
  }
  std::vector<WireTensor> tensors() {
    std::vector<WireTensor> list;
    for (std::uint64_t i = number(4), index = number(3); i > 0; --i, index += 1 + number(2)) {
      list.push_back(tensor(static_cast<std::uint16_t>(index)));
    }
    return list;
  }

  template <class Message>
  Message make();
  // A size of payload that goes with it.
  template <class Message>
  std::uint64_t payload_for(const Message& sample) {
    if constexpr (requires { sample.tensors; }) {
      std::uint64_t sum = 0;
      for (const auto& tensor : sample.tensors) sum += tensor.bytes;
      if constexpr (std::is_same_v<Message, AnswerPiece>) return std::min(sum - sample.offset, limits::kAnswerPieceBytes);
      return sum;
    } else if constexpr (std::is_same_v<Message, StreamNews>) {
      std::uint64_t sum = 0;
      for (const auto& stream : sample.streams)
        for (const auto& answer : stream.answers) sum += payload_bytes_of(answer);
      return sum;
    } else if constexpr (std::is_same_v<Message, PutSegment>) {
      return 1;
    } else if constexpr (std::is_same_v<Message, ProfilePiece>) {
      return std::min(sample.bytes - sample.offset, limits::kAnswerPieceBytes);
    } else {
      return 0;
    }
  }

 private:
  std::mt19937_64 random_;
};

template <>
inline ErrorMessage Samples::make() {
  Error error{static_cast<ErrorCode>(1 + number(11)), message(limits::kWireErrorBytesMax),
              static_cast<ErrorReason>(number(static_cast<unsigned>(ErrorReason::kZeroFeature))), number(1) == 0 ? "" : name()};
  if (number(1) == 0) return {error};
  error.fix = message(limits::kWireMessageBytesMax);
  error.cause = message(100);
  error.place = FilePlace{message(100), number32(), number32(), message(100)};
  return {error};
}
template <>
inline Ping Samples::make() {
  return {number(limits::kPingPayloadBytesMax)};
}
template <>
inline Pong Samples::make() {
  return {number64(), number64()};
}
template <>
inline Goodbye Samples::make() {
  return {message(limits::kWireMessageBytesMax)};
}
template <>
inline HasSegments Samples::make() {
  return {std::vector<Sha256>(number(number(9) == 0 ? limits::kWireHashesMax : 5), hash())};
}
template <>
inline SegmentsMissing Samples::make() {
  SegmentsMissing sample;
  for (auto i = number(5); i > 0; --i) sample.missing.push_back({hash(), number(std::uint64_t{1} << 32)});
  return sample;
}
template <>
inline PutSegment Samples::make() {
  const auto total = 1 + number((std::uint64_t{1} << 32) - 1);
  return {hash(), total, number(total - 1)};
}
template <>
inline SegmentProgress Samples::make() {
  return {hash(), number(std::uint64_t{1} << 32), number(1) == 0};
}
template <>
inline Uninstall Samples::make() {
  return {number64()};
}
template <>
inline Uninstalled Samples::make() {
  return {number32()};
}
template <>
inline InstallProgram Samples::make() {
  InstallProgram sample{.epoch = number64()};
  std::uint32_t id = static_cast<std::uint32_t>(number(2));
  for (auto i = 1 + number(3); i > 0; --i, id += 1 + static_cast<std::uint32_t>(number(2))) {
    ProgramStage stage{.id = id};
    if (number(1) == 0) stage.segment = hash();
    for (auto n = 1 + number(2); n > 0; --n) stage.inputs.push_back(text(20));
    for (auto n = 1 + number(2); n > 0; --n) stage.outputs.push_back(text(20));
    if (id > 0 && number(1) == 0) {
      stage.on_answer = true;
      stage.after = static_cast<std::uint32_t>(number(id - 1));
    }
    if (number(1) == 0) {
      stage.calls = true;
      stage.next = id + 1;
      stage.next_node = name();
      stage.next_address = "127.0.0.1:" + std::to_string(number(65535));
    } else {
      stage.keeps_answer = number(3) == 0;
      if (stage.keeps_answer) stage.sent_outputs = static_cast<std::uint16_t>(number(stage.outputs.size() - 1));
    }
    if (stage.segment && !stage.on_answer && number(2) == 0)
      stage.kept_inputs = static_cast<std::uint16_t>(number(stage.inputs.size()));
    sample.stages.push_back(std::move(stage));
  }
  return sample;
}
template <>
inline ProgramInstalled Samples::make() {
  return {number64(), number64()};
}
template <>
inline Forward Samples::make() {
  static constexpr FrameType kInner[] = {FrameType::kHasSegments, FrameType::kPutSegment, FrameType::kInstallProgram,
                                         FrameType::kPing, FrameType::kGetStatus};
  Forward sample{.inner = kInner[number(4)]};
  for (auto i = 1 + number(number(9) == 0 ? limits::kForwardHopsMax - 1 : 2); i > 0; --i)
    sample.path.push_back({name(), "127.0.0.1:" + std::to_string(number(65535))});
  for (auto i = number(100); i > 0; --i) sample.meta.push_back(static_cast<std::byte>(number(255)));
  return sample;
}
template <>
inline Credit Samples::make() {
  return {number32(), number64()};
}
template <>
inline Run Samples::make() {
  Run sample{number64(), static_cast<std::uint32_t>(number(limits::kPlanHopsMax - 1)), number64(), tensors(), number64()};
  sample.spare_rank = static_cast<std::uint16_t>(number(3));
  if (number(1) == 0) sample.urgency = {.has_deadline = true, .grace_ms = number32(), .fleet = number64()};
  return sample;
}
template <>
inline RunResult Samples::make() {
  RunResult sample{.epoch = number64(), .tensors = tensors()};
  for (auto i = number(4); i > 0; --i) {
    sample.stages.push_back({name(),
                             number32(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             number64(),
                             {number64(), number64(), number64()},
                             static_cast<std::uint8_t>(number(100))});
  }
  sample.ending = static_cast<std::uint8_t>(number(2));
  if (number(2) == 0) sample.caches.push_back({1, CacheWord::What::kWrong});
  if (number(2) == 0) sample.absent.push_back({2, name(), ErrorCode::kDeadlineExceeded, message(100)});
  return sample;
}
template <>
inline GetAnswer Samples::make() {
  return {number64(), number64()};
}
template <>
inline AnswerPiece Samples::make() {
  AnswerPiece sample{.tensors = tensors()};
  std::uint64_t sum = 0;
  for (const WireTensor& tensor : sample.tensors) sum += tensor.bytes;
  sample.offset = number(sum);
  return sample;
}
template <>
inline GetStatus Samples::make() {
  return {};
}
template <>
inline NodeStatus Samples::make() {
  NodeStatus sample{name(),     message(100), message(100), number32(), number64(), number64(),     number64(), number32(),
                    number32(), number32(),   number64(),   number64(), number32(), number(1) == 0, number64(), number64()};
  sample.load_ppm = static_cast<std::uint32_t>(number(limits::kShareMax));
  sample.memory_max_bytes = number64();
  sample.streams = number32();
  for (auto i = number(2); i > 0; --i) sample.cameras_away.push_back({name(), message(100)});
  sample.workers = static_cast<std::uint32_t>(1 + number(limits::kEngineThreadsMax - 1));
  sample.clock_unix_ms = number(1'800'000'000'000);
  sample.disk_free_bytes = number64();
  sample.certificate_expiry_unix_s = number(1'800'000'000);
  sample.reserved_ppm = static_cast<std::uint32_t>(number(limits::kShareMax));
  sample.slowdown = 1 + static_cast<double>(number(80)) / 8;
  sample.is_optimised = number(1) == 0;
  sample.open_to = message(40);
  return sample;
}
template <>
inline HireWorkers Samples::make() {
  return {static_cast<std::uint32_t>(number(limits::kTrainWorkersMax - 1)),
          static_cast<std::uint32_t>(1 + number(limits::kNodeWorkersMax - 1)), "npy:" + message(100)};
}
template <>
inline WorkersHired Samples::make() {
  std::vector<std::uint16_t> ports;
  for (std::uint64_t i = number(9); i > 0; --i) ports.push_back(static_cast<std::uint16_t>(number(65'535)));
  return {ports};
}
template <>
inline MeasureModel Samples::make() {
  MeasureModel sample{.cut_width = number32(), .time_ms = static_cast<std::uint32_t>(1 + number(kMeasureTimeMsMax - 1))};
  if (number(3) > 0) {
    sample.files.push_back({MeasureModel::Kind::kModel, "m" + text(20), hash()});
    for (auto i = number(2); i > 0; --i) sample.files.push_back({MeasureModel::Kind::kData, "w" + text(20), hash()});
    if (number(1) == 0) sample.files.push_back({MeasureModel::Kind::kConfig, "", hash()});
    for (auto i = number(2); i > 0; --i) sample.files.push_back({MeasureModel::Kind::kPicture, "", hash()});
    for (auto i = number(2); i > 0; --i) sample.files.push_back({MeasureModel::Kind::kValue, "x" + text(20), hash()});
  }
  for (auto i = number(2); i > 0; --i) sample.shapes.push_back(text(20));
  for (auto i = number(2); i > 0; --i) sample.codecs.push_back("c" + text(limits::kCodecNameBytesMax - 1));
  return sample;
}
template <>
inline GetProfile Samples::make() {
  return {number64(), number64()};
}
template <>
inline ProfilePiece Samples::make() {
  ProfilePiece sample{
      .number = number64(), .done_ppm = static_cast<std::uint32_t>(number(limits::kShareMax)), .what = message(40)};
  sample.bytes = number(1) == 0 ? number(3000) : number(limits::kConfigFileBytesMax);
  sample.offset = number(sample.bytes);
  sample.machine = hash();
  sample.threads = number32();
  sample.engine = message(40);
  return sample;
}
template <>
inline StartStream Samples::make() {
  StartStream sample{.id = hash(), .task = name(), .camera = name(), .interval_us = 1 + number(1u << 30)};
  sample.patience_us = 1 + number(1u << 30);
  sample.in_flight = 1 + static_cast<std::uint32_t>(number(limits::kStreamInFlightMax - 1));
  sample.wants_pictures = number(1) == 0;
  sample.picture = static_cast<std::uint16_t>(number(3));
  sample.tensors = tensors();
  for (std::uint64_t i = 0, count = 1 + number(2); i < count; ++i) {
    StartStream::Part part{.way = {}, .program = make<InstallProgram>()};
    for (std::uint64_t hop = 0; hop < i; ++hop) part.way.push_back({name(), "127.0.0.1:" + std::to_string(number(65535))});
    sample.parts.push_back(std::move(part));
  }
  for (auto i = number(4); i > 0; --i) sample.roots.push_back(number32());
  for (auto i = 1 + number(2); i > 0; --i)
    sample.outputs.push_back(
        {text(20), DType::kFloat32, number(3) == 0 ? std::vector{kUnknownRank} : std::vector<std::int64_t>{1, -1}});
  for (auto i = number(2); i > 0; --i) sample.endings.push_back(sample.outputs);
  if (number(1) == 0) {
    sample.frame_scale = name();
    sample.takes_pixels = number(1) == 0;
  }
  if (number(3) == 0) {
    sample.wants_pictures = false;
    sample.moment_age_ms = 1 + number32() / 2;
    return sample;
  }
  if (number(1) == 0) {
    const std::array<PictureGate, 3> filters{PictureGate{.least = 0.25}, PictureGate{.least = 0.5, .max_age_ms = 1},
                                             PictureGate{.least = std::nullopt, .cells = 3, .threshold = 6, .max_age_ms = 9000}};
    sample.gates.push_back(filters[number(2)]);
  }
  if (number(1) == 0) {
    StageCache cache{.size = 1 + static_cast<std::uint32_t>(number(kCacheEntriesMax - 1))};
    cache.answer_bytes = 1 + number(limits::kFramePayloadBytesMax - 1);
    cache.distance = static_cast<std::uint16_t>(number(64));
    cache.max_age_ms = static_cast<std::uint32_t>(number(1) * kMaxAgeLimitMs);
    sample.gates.push_back({.least = 0, .cache = cache});
  }
  return sample;
}
template <>
inline EndStream Samples::make() {
  return {hash(), number(1) == 0};
}
template <>
inline ReadStreams Samples::make() {
  ReadStreams sample{.patience_ms = static_cast<std::uint32_t>(number(5000)), .streams = {}};
  for (auto i = number(5); i > 0; --i) sample.streams.push_back({hash(), number64(), number64()});
  return sample;
}
template <>
inline StreamNews Samples::make() {
  StreamNews sample;
  for (std::uint16_t i = 0; i < 3; ++i) {
    if (number(3) == 0) continue;
    StreamNews::Stream stream{.index = i, .exists = number(5) > 0, .run = number64()};
    stream.pictures = number64();
    stream.damaged = number64();
    stream.waiting = number64();
    stream.lost = number64();
    stream.trouble = message(100);
    if (stream.exists) {
      stream.is_up = number(1) == 0;
      stream.has_ended = number(1) == 0;
      stream.lacks_plan = number(1) == 0;
      stream.is_on_fallback = stream.run % 2 == 0;
      stream.lacks_fallback = stream.run % 3 == 0;
    }
    for (auto n = number(2); n > 0; --n) {
      StreamAnswer answer{.number = 9 + number(1u << 30), .taken_ms = static_cast<std::int64_t>(number(1u << 30))};
      answer.latency_us = number64();
      answer.dropped = number32();
      if (number(2) == 0) {
        answer.failed = 1 + static_cast<std::uint32_t>(number(8));
        answer.why = make<ErrorMessage>().error;
      } else {
        for (auto k = number(2); k > 0; --k) answer.stages.push_back({name(), number64(), number64(), number64()});
        answer.tensors = tensors();
        answer.picture_bytes = static_cast<std::uint32_t>(number(1000));
        if (stream.exists) answer.ending = static_cast<std::uint8_t>(number(2));
        if (stream.exists && number(2) == 0) answer.caches.push_back({1, CacheWord::What::kRight});
        if (stream.exists && number(2) == 0) answer.gates.push_back({0, CacheWord::What::kAnswered, number32()});
        if (stream.exists && number(2) == 0) answer.absent.push_back({0, name(), ErrorCode::kDisconnected, message(100)});
      }
      if (number(2) == 0) answer.variant = "int8";
      stream.answers.push_back(std::move(answer));
    }
    sample.streams.push_back(std::move(stream));
  }
  return sample;
}

}  // namespace tideline::wire
