// The codecs, message by message: what is encoded comes back, and whatever else arrives is an error and nothing worse.
#include "net/wire/messages.h"
#include "core/base/error_reason.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <cstdlib>
#include <fstream>
#include <iterator>

#include "net/wire/codec.h"
#include "net/wire/idle_heartbeat.h"
#include "net/wire/samples.h"
#include "net/wire/stored_messages.h"

namespace tideline::wire {
namespace {

template <class Message>
std::vector<std::byte> encoded(const Message& message) {
  std::vector<std::byte> meta;
  const Status status = encode(message, meta);
  EXPECT_TRUE(status) << status.error().message;
  return meta;
}

template <class Message>
class EveryMessage : public testing::Test {};
using AllMessages = testing::Types<ErrorMessage, Ping, Pong, Goodbye, HasSegments, SegmentsMissing, PutSegment, SegmentProgress,
                                   Uninstall, Uninstalled, InstallProgram, ProgramInstalled, Forward, Run, RunResult, Credit,
                                   GetAnswer, AnswerPiece, GetStatus, NodeStatus, HireWorkers, WorkersHired, StartStream,
                                   EndStream, ReadStreams, StreamNews, MeasureModel, GetProfile, ProfilePiece>;
TYPED_TEST_SUITE(EveryMessage, AllMessages);

TYPED_TEST(EveryMessage, ComesBackAsItWas) {
  for (unsigned seed = 0; seed < 300; ++seed) {
    Samples samples(seed);
    const auto sample = samples.make<TypeParam>();
    const auto back = decode<TypeParam>(encoded(sample), samples.payload_for(sample));
    ASSERT_TRUE(back) << "seed " << seed << ": " << back.error().message;
    ASSERT_TRUE(*back == sample) << "seed " << seed;
  }
}

TYPED_TEST(EveryMessage, IsAppendedToWhatIsThere) {
  Samples samples(1);
  const auto sample = samples.make<TypeParam>();
  std::vector<std::byte> bytes(40, std::byte{7});
  ASSERT_TRUE(encode(sample, bytes));
  EXPECT_EQ(bytes[39], std::byte{7});
  EXPECT_TRUE(std::ranges::equal(std::span(bytes).subspan(40), encoded(sample)));
}

TYPED_TEST(EveryMessage, CutAnywhereOrLongerIsCorrupt) {
  for (unsigned seed = 0; seed < 40; ++seed) {
    Samples samples(seed);
    const auto sample = samples.make<TypeParam>();
    auto meta = encoded(sample);
    const auto payload = samples.payload_for(sample);
    for (std::size_t size = 0; size < meta.size(); size += 1 + size / 100) {
      const auto back = decode<TypeParam>(std::span(meta).first(size), payload);
      ASSERT_FALSE(back) << "seed " << seed << ", cut to " << size << " of " << meta.size();
      ASSERT_EQ(back.error().code, ErrorCode::kCorrupt);
    }
    meta.push_back(std::byte{0});
    ASSERT_FALSE(decode<TypeParam>(meta, payload)) << "seed " << seed;
  }
}

TYPED_TEST(EveryMessage, DamagedIsAnErrorOrAnotherValidMessage) {
  for (unsigned seed = 0; seed < 3000; ++seed) {
    Samples samples(seed);
    const auto sample = samples.make<TypeParam>();
    auto meta = encoded(sample);
    if (meta.empty()) return;
    for (auto i = 1 + samples.number(3); i > 0; --i)
      meta[samples.number(meta.size() - 1)] = static_cast<std::byte>(samples.number(255));
    const auto back = decode<TypeParam>(meta, samples.payload_for(sample));
    if (back) {
      // What was accepted can be passed on.
      ASSERT_TRUE(decode<TypeParam>(encoded(*back), samples.payload_for(sample)).value() == *back) << "seed " << seed;
    } else {
      ASSERT_EQ(back.error().code, ErrorCode::kCorrupt) << "seed " << seed;
    }
  }
}

TYPED_TEST(EveryMessage, RandomBytesAreNeverTrouble) {
  for (unsigned seed = 0; seed < 3000; ++seed) {
    Samples samples(seed);
    const std::string bytes = samples.text(seed % 200);
    const auto back = decode<TypeParam>(std::as_bytes(std::span(bytes)), samples.number64());
    ASSERT_TRUE(back || back.error().code == ErrorCode::kCorrupt);
  }
}

TYPED_TEST(EveryMessage, HasAPayloadOfItsOwnSizeOnly) {
  Samples samples(5);
  const auto sample = samples.make<TypeParam>();
  const auto meta = encoded(sample);
  const auto back = decode<TypeParam>(meta, limits::kFramePayloadBytesMax);
  ASSERT_FALSE(back);
  EXPECT_EQ(back.error().code, ErrorCode::kCorrupt);
}

// System: frames of this protocol version as they were written to fuzz/seeds/frame. Expectation: every one is still read, and
// written as it was: a field that moves in the encoder and the decoder alike would not be noticed otherwise.
TYPED_TEST(EveryMessage, IsReadAsItWasRecorded) {
  const char* source = std::getenv("TIDELINE_SOURCE_DIR");
  if (source == nullptr) GTEST_SKIP() << "TIDELINE_SOURCE_DIR is not set; ctest sets it";
  std::ifstream file(std::string(source) + "/fuzz/seeds/frame/" + std::string(to_string(TypeParam::kType)), std::ios::binary);
  const std::string text{std::istreambuf_iterator<char>(file), {}};
  ASSERT_GT(text.size(), kFrameHeaderBytes);
  const auto bytes = std::as_bytes(std::span(text)).subspan(1);  // the fuzz target's own byte
  const auto header = decode_frame_header(bytes.template first<kFrameHeaderBytes>());
  ASSERT_TRUE(header) << header.error().message;
  EXPECT_EQ(header->type, TypeParam::kType);
  ASSERT_EQ(bytes.size(), frame_head_bytes(header->meta_bytes) + header->payload_bytes);
  const auto meta = bytes.subspan(kFrameHeaderBytes, header->meta_bytes);
  const auto message = decode<TypeParam>(meta, header->payload_bytes);
  ASSERT_TRUE(message) << message.error().message;
  EXPECT_TRUE(std::ranges::equal(encoded(*message), meta));
}

Error relayed(const Error& error, const char* node) { return decode<ErrorMessage>(encoded(to_message(error, node)), 0)->error; }

TEST(Error, IsCleanedAndCutRatherThanRefused) {
  const Error back =
      relayed(with_fix({ErrorCode::kOverloaded, "a\nb\x1b[31m" + std::string(5000, 'x'), {}, "[::1]:7411"}, "wait"), "edge");
  EXPECT_EQ(back.node, "");
  EXPECT_EQ(back.message.size(), limits::kWireErrorBytesMax);
  EXPECT_THAT(back.message, testing::StartsWith("a?b?[31mxxx"));
  EXPECT_EQ(back.fix, "wait");
}

TEST(Error, NamesItsOriginOnceAndKeepsAllFieldsThroughARelay) {
  const FilePlace place{"copy [model] 2.yaml", 4, 7, "input.size"};
  const Error made = with_fix(with_place({ErrorCode::kOverloaded, "too large", ErrorReason::kMemoryLimit}, place), "reduce it");
  const Error direct = relayed(made, "cloud");
  EXPECT_EQ(direct, (Error{made.code, "node cloud: copy [model] 2.yaml:4:7: input.size: too large; reduce it", made.reason,
                           "cloud", "reduce it", place, "too large"}));
  EXPECT_EQ(relayed(direct, "gateway"), direct);
}

TEST(Error, AnUnknownReasonIsNone) {
  auto meta = encoded(ErrorMessage{{ErrorCode::kOverloaded, "", ErrorReason::kDraining}});
  *std::ranges::find(meta, std::byte{'d'}) = std::byte{'t'};
  EXPECT_EQ(decode<ErrorMessage>(meta, 0)->error, (Error{ErrorCode::kOverloaded, ""}));
}

TEST(StoredResult, ComesBackAsItWasAndOnlyWhole) {
  int count = 0;
  for (unsigned seed = 0; seed < 100; ++seed)
    for (const StreamNews::Stream& stream : Samples(seed).make<StreamNews>().streams)
      for (const StreamAnswer& answer : stream.answers) {
        const StoredResult result{answer, stream.run, stream.damaged};
        std::vector<std::byte> head;
        ASSERT_TRUE(encode_stored(result, head));
        ASSERT_EQ(decode_stored(head, payload_bytes_of(answer)).value(), result) << "seed " << seed;
        EXPECT_FALSE(decode_stored(head, payload_bytes_of(answer) + 1));
        EXPECT_FALSE(decode_stored(std::span(head).first(head.size() - 1), payload_bytes_of(answer)));
        ++count;
      }
  EXPECT_GT(count, 100);
}

TEST(Run, TensorSizeMustBeWhatTypeAndShapeSay) {
  const wire::Run good{.epoch = 1, .tensors = {wire_tensor(0, DType::kFloat32, std::array<std::int64_t, 2>{2, 3}).value()}};
  EXPECT_TRUE(decode<wire::Run>(encoded(good), 24));
  EXPECT_FALSE(decode<wire::Run>(encoded(good), 23));
  wire::Run bad = good;
  bad.tensors[0].bytes = 25;
  std::vector<std::byte> meta;
  const Status refused = encode(bad, meta);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kInvalidArgument);
}

// Sizes that wrap around, negative dimensions, types without a size, one tensor twice, more tensors than allowed.
TEST(Run, HostileTensorsAreRefused) {
  const auto refused = [](std::vector<WireTensor> tensors) {
    std::vector<std::byte> meta;
    return !encode(wire::Run{.tensors = std::move(tensors)}, meta);
  };
  constexpr std::int64_t kBig = std::int64_t{1} << 33;
  EXPECT_FALSE(refused({{.index = 0, .dtype = DType::kUint8, .shape = {4}, .bytes = 4}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = DType::kFloat32, .shape = {kBig, kBig}, .bytes = 0}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = DType::kFloat32, .shape = {-1}, .bytes = 4}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = DType::kString, .shape = {1}, .bytes = 0}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = static_cast<DType>(200), .shape = {1}, .bytes = 1}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = DType::kUint8, .encoding = static_cast<Encoding>(1), .shape = {1}, .bytes = 1}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = DType::kUint8, .shape = {kBig}, .bytes = static_cast<std::uint64_t>(kBig)}}));
  EXPECT_TRUE(refused({{.index = 0, .dtype = DType::kUint8, .shape = std::vector<std::int64_t>(17, 1), .bytes = 1}}));
  EXPECT_TRUE(refused({{.index = 1, .dtype = DType::kUint8, .shape = {1}, .bytes = 1},
                       {.index = 1, .dtype = DType::kUint8, .shape = {1}, .bytes = 1}}));
  std::vector<WireTensor> many;
  for (std::uint16_t i = 0; i <= limits::kFrameTensorsMax; ++i)
    many.push_back({.index = i, .dtype = DType::kUint8, .shape = {1}, .bytes = 1});
  EXPECT_TRUE(refused(many));
  many.pop_back();
  EXPECT_FALSE(refused(many));
}

TEST(Run, AnEncodedTensorIsAtMostItsOwnBytesAndAHead) {
  const std::array<std::int64_t, 2> shape{2, 3};
  for (const std::uint64_t bytes : {encoded_head_bytes(2), encoded_head_bytes(2) + 24}) {
    const auto tensor = coded_tensor(0, DType::kFloat32, shape, bytes);
    ASSERT_TRUE(tensor);
    const wire::Run run{.epoch = 1, .tensors = {*tensor}};
    const auto back = decode<wire::Run>(encoded(run), bytes);
    ASSERT_TRUE(back) << back.error().message;
    EXPECT_EQ(*back, run);
    EXPECT_FALSE(decode<wire::Run>(encoded(run), 24));
  }
  for (const std::uint64_t bytes :
       {std::uint64_t{0}, std::uint64_t{encoded_head_bytes(2) - 1}, encoded_head_bytes(2) + 25, ~std::uint64_t{0}}) {
    EXPECT_FALSE(coded_tensor(0, DType::kFloat32, shape, bytes));
    std::vector<std::byte> meta;
    EXPECT_FALSE(encode(wire::Run{.tensors = {{0, DType::kFloat32, Encoding::kCoded, {2, 3}, bytes}}}, meta));
  }
  // What it becomes is limited too.
  std::vector<std::byte> meta;
  EXPECT_FALSE(encode(wire::Run{.tensors = {{0, DType::kUint8, Encoding::kCoded, {std::int64_t{1} << 32}, 100}}}, meta));
}

// Stages without codecs are as they always were; the others say so by a bit.
TEST(InstallProgram, CodecsTravelOnlyWhereThereAreAny) {
  const ProgramStage raw{.id = 0, .inputs = {"x"}, .outputs = {"y"}};
  ProgramStage coded = raw;
  coded.codec_out = {Scheme::kInt8PerChannel, Packing::kZstd};
  const auto without = encoded(InstallProgram{.epoch = 1, .stages = {raw}});
  const auto with = encoded(InstallProgram{.epoch = 1, .stages = {coded}});
  EXPECT_EQ(with.size(), without.size() + 4);
  const auto back = decode<InstallProgram>(with, 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->stages[0], coded);
  for (std::size_t size = 0; size < with.size(); ++size) EXPECT_FALSE(decode<InstallProgram>(std::span(with).first(size), 0));
  auto says_none = with;
  says_none[with.size() - 1] = says_none[with.size() - 2] = std::byte{0};
  EXPECT_FALSE(decode<InstallProgram>(says_none, 0));
}

TEST(InstallProgram, SharesTravelOnlyWhereThereAreAny) {
  const ProgramStage none{
      .id = 0, .inputs = {"x"}, .outputs = {"y"}, .calls = true, .next = 1, .next_node = "cloud", .next_address = "127.0.0.1:1"};
  ProgramStage shared = none;
  shared.share = {.compute_ppm = 250'000, .burst_ms = 200, .link_bytes_per_s = 5, .link_total_bytes_per_s = 9};
  const auto without = encoded(InstallProgram{.epoch = 1, .stages = {none}});
  const auto with = encoded(InstallProgram{.epoch = 1, .stages = {shared}});
  EXPECT_EQ(with.size(), without.size() + 24);
  const auto back = decode<InstallProgram>(with, 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->stages[0], shared);
  for (std::size_t size = 0; size < with.size(); ++size) EXPECT_FALSE(decode<InstallProgram>(std::span(with).first(size), 0));
  auto says_none = with;
  std::fill(says_none.end() - 24, says_none.end(), std::byte{0});
  EXPECT_FALSE(decode<InstallProgram>(says_none, 0));
  const auto refused = [&](const Share& share, bool calls) {
    ProgramStage wrong = shared;
    wrong.share = share;
    if (!calls) {
      wrong.calls = false;
      wrong.next = 0;
      wrong.next_node = wrong.next_address = "";
    }
    std::vector<std::byte> meta;
    return !encode(InstallProgram{.epoch = 1, .stages = {wrong}}, meta);
  };
  EXPECT_FALSE(refused({.compute_ppm = limits::kShareMax}, false));
  EXPECT_TRUE(refused({.compute_ppm = limits::kShareMax + 1}, true));
  EXPECT_TRUE(refused({.compute_ppm = 1, .burst_ms = limits::kShareBurstMsMax + 1}, true));
  EXPECT_TRUE(refused({.link_bytes_per_s = 2, .link_total_bytes_per_s = 1}, true));
  EXPECT_TRUE(refused({.link_bytes_per_s = 1, .link_total_bytes_per_s = 1}, false));
  EXPECT_TRUE(refused({.burst_ms = 1}, true));
}

ProgramStage gated_stage() {
  ProgramStage stage{
      .id = 1, .inputs = {"x"}, .outputs = {"z"}, .calls = true, .next = 2, .next_node = "b", .next_address = "b:1"};
  StageGate gate{.ending = 2, .before = Sha256{}, .tensors = {"y"}, .scores = {"exit"}, .measure = 1, .threshold = 0.25};
  gate.classes = {{.index = 3, .threshold = 1}};
  stage.gates = {gate, gate};
  stage.gates[1].before.reset();
  stage.gates[1].finish = Sha256{};
  stage.gates[1].outputs = {"values", "classes"};
  stage.early_answers = 2;
  return stage;
}

// A stage without gates is as it always was, and so is an answer that did not come early.
TEST(InstallProgram, GatesTravelOnlyWhereThereAreAny) {
  const ProgramStage gated = gated_stage();
  ProgramStage plain = gated;
  plain.gates.clear();
  plain.early_answers = 0;
  const auto without = encoded(InstallProgram{.epoch = 1, .stages = {plain}});
  const auto with = encoded(InstallProgram{.epoch = 1, .stages = {gated}});
  const auto back = decode<InstallProgram>(with, 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->stages[0], gated);
  for (std::size_t size = 0; size < with.size(); ++size) EXPECT_FALSE(decode<InstallProgram>(std::span(with).first(size), 0));
  ProgramStage relay = plain;
  relay.early_answers = 1;
  EXPECT_EQ(encoded(InstallProgram{.epoch = 1, .stages = {relay}}).size(), without.size() + 3);
  const auto refused = [&](auto change) {
    ProgramStage wrong = gated;
    change(wrong);
    std::vector<std::byte> meta;
    return !encode(InstallProgram{.epoch = 1, .stages = {wrong}}, meta);
  };
  EXPECT_FALSE(refused([](ProgramStage&) {}));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[0].ending = 0; }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[0].threshold = 1.5; }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[0].threshold = std::nan(""); }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[0].classes[0].threshold = -1; }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[0].measure = 3; }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[0].scores.clear(); }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.gates[1].finish.reset(); }));
  EXPECT_TRUE(refused([](ProgramStage& s) {
    s.calls = false;
    s.next = 0;
    s.next_node = s.next_address = "";
  }));
}

// So is a stage that reads nothing of its node's, which cannot be said of every stage.
TEST(InstallProgram, KeptInputsTravelOnlyWhereThereAreAny) {
  const ProgramStage plain{.id = 1, .segment = Sha256{}, .inputs = {"x", "kept"}, .outputs = {"y"}};
  ProgramStage reads = plain;
  reads.kept_inputs = 1;
  const auto without = encoded(InstallProgram{.epoch = 1, .stages = {plain}});
  const auto with = encoded(InstallProgram{.epoch = 1, .stages = {reads}});
  EXPECT_EQ(with.size(), without.size() + 3);
  const auto back = decode<InstallProgram>(with, 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->stages[0], reads);
  const auto refused = [&](auto change) {
    ProgramStage wrong = reads;
    change(wrong);
    std::vector<std::byte> meta;
    return !encode(InstallProgram{.epoch = 1, .stages = {wrong}}, meta);
  };
  EXPECT_FALSE(refused([](ProgramStage&) {}));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.kept_inputs = 3; }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.segment.reset(); }));
  EXPECT_TRUE(refused([](ProgramStage& s) { s.codec_in.packing = static_cast<Packing>(1); }));
  EXPECT_TRUE(refused([](ProgramStage& s) {
    s.on_answer = true;
    s.after = 0;
  }));
}

template <class Message>
void expect_round_trip(const Message& message) {
  const auto back = decode<Message>(encoded(message), 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(*back, message);
}

TEST(Video, AQuantiserIsInRange) {
  for (const std::uint8_t valid : std::vector<std::uint8_t>{0, 10, 51}) expect_round_trip(wire::Run{.quantiser = valid});
  std::vector<std::byte> bytes;
  for (const std::uint8_t invalid : std::vector<std::uint8_t>{9, 52})
    EXPECT_FALSE(encode(wire::Run{.quantiser = invalid}, bytes)) << invalid;
}

TEST(Urgency, NeedsADeadlineToDrop) {
  const wire::Urgency full{.has_deadline = true,
                           .may_drop = true,
                           .is_guaranteed = true,
                           .grace_ms = 5000,
                           .transit_ms = 40,
                           .priority = -3,
                           .fleet = 77};
  expect_round_trip(wire::Run{.urgency = full});
  expect_round_trip(wire::Run{.spare_rank = 3, .quantiser = 30, .urgency = {.transit_ms = 1}});
  std::vector<std::byte> bytes;
  EXPECT_FALSE(encode(wire::Run{.urgency = {.may_drop = true}}, bytes));
  expect_round_trip(wire::Run{.urgency = {.cores = CoreUse::kAll}});
  expect_round_trip(wire::ProfilePiece{.cores = 4});
  bytes = encoded(wire::Run{.urgency = {.cores = CoreUse::kOne}});
  bytes.back() = std::byte{9};
  EXPECT_FALSE(decode<wire::Run>(bytes, 0));
}

TEST(Expiry, AgesAndGeometryTravelOnlyWhereThereAreAny) {
  ProgramStage stage = gated_stage();
  stage.gates.insert(stage.gates.begin(), StageGate{.ending = 0, .tensors = {"y"}, .cache = StageCache{.eviction = 1}});
  stage.hears_caches = true;
  const std::size_t plain = encoded(InstallProgram{.epoch = 1, .stages = {stage}}).size();
  stage.gates[0].cache->max_age_ms = kMaxAgeLimitMs;
  expect_round_trip(InstallProgram{.epoch = 1, .stages = {stage}});
  EXPECT_EQ(encoded(InstallProgram{.epoch = 1, .stages = {stage}}).size(), plain + 4);
  std::vector<std::byte> meta;
  ++stage.gates[0].cache->max_age_ms;
  EXPECT_FALSE(encode(InstallProgram{.epoch = 1, .stages = {stage}}, meta));

  expect_round_trip(wire::Run{.geometry = 77});
  expect_round_trip(RunResult{.caches = {{.cache = 1, .age_ms = 0}, {.cache = 2, .what = CacheWord::What::kRight}}});
  EXPECT_FALSE(encode(RunResult{.caches = {{.what = CacheWord::What::kWrong, .age_ms = 5}}}, meta));

  stage.gates[0].cache->max_age_ms = 1;
  stage.gates[0].cache->shared = SharedCache{.name = "lobby", .results = sha256("results"), .member = 7};
  expect_round_trip(InstallProgram{.epoch = 1, .stages = {stage}});
  stage.gates[0].cache->max_age_ms = 0;
  EXPECT_FALSE(encode(InstallProgram{.epoch = 1, .stages = {stage}}, meta));
  expect_round_trip(RunResult{.caches = {{.cache = 1, .age_ms = 3, .is_shared = true}}});
  EXPECT_FALSE(encode(RunResult{.caches = {{.is_shared = true}}}, meta));
}

// A cache is a gate without an ending; what it may ask of a node is bounded before anybody makes room for it.
TEST(InstallProgram, CachesHaveLimits) {
  ProgramStage cached = gated_stage();
  StageGate gate{.ending = 0, .before = Sha256{}, .tensors = {"y"}};
  gate.cache =
      StageCache{.number = 1, .size = 500, .answer_bytes = 4000, .distance = 9, .check = 0.25, .eviction = 1, .same_by = 2};
  gate.cache->classes = 5;
  cached.gates.insert(cached.gates.begin(), gate);
  cached.hears_caches = true;
  const auto with = encoded(InstallProgram{.epoch = 1, .stages = {cached}});
  const auto back = decode<InstallProgram>(with, 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->stages[0], cached);
  for (std::size_t size = 0; size < with.size(); ++size) EXPECT_FALSE(decode<InstallProgram>(std::span(with).first(size), 0));
  const auto refused = [&](auto change) {
    ProgramStage wrong = cached;
    change(*wrong.gates[0].cache);
    std::vector<std::byte> meta;
    return !encode(InstallProgram{.epoch = 1, .stages = {wrong}}, meta);
  };
  EXPECT_FALSE(refused([](StageCache&) {}));
  EXPECT_TRUE(refused([](StageCache& c) { c.number = 64; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.size = 0; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.size = 1'000'001; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.answer_bytes = 0; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.answer_bytes = std::uint64_t{1} << 40; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.distance = 257; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.check = std::nan(""); }));
  EXPECT_TRUE(refused([](StageCache& c) { c.eviction = 2; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.same_by = 7; }));
  EXPECT_TRUE(refused([](StageCache& c) { c.classes = 0; }));
  // Whoever calls nobody hears of none.
  ProgramStage last = cached;
  last.calls = false;
  last.early_answers = 0;
  last.next = 0;
  last.next_node = last.next_address = "";
  std::vector<std::byte> meta;
  EXPECT_FALSE(encode(InstallProgram{.epoch = 1, .stages = {last}}, meta));
}

// A gate may ask other nodes: what it sends is there, and what comes back has a size before anybody makes room for it.
TEST(InstallProgram, GatesMayAskOthers) {
  ProgramStage asks = gated_stage();
  StageGate gate{.ending = StageGate::kAsks, .tensors = {"x", "y"}};
  gate.ask = StageAsk{.patience_ms = 200, .present = {"present", DType::kFloat32, {1, 2}}};
  for (const char* node : {"left", "right"}) {
    gate.ask->branches.push_back({.node = node, .address = "127.0.0.1:1", .stage = 3, .program = {std::byte{1}}, .sends = {1}});
    gate.ask->branches.back().answers = {{"scores", DType::kFloat32, {1, 10}}};
  }
  asks.gates.push_back(gate);
  gate.ask = StageAsk{.what = StageAsk::What::kAnswer, .endings = 3};
  gate.ask->branches.push_back({.node = "server", .address = "127.0.0.1:2", .stage = 1, .sends = {0, 1}});
  asks.gates.push_back(gate);
  const auto with = encoded(InstallProgram{.epoch = 1, .stages = {asks}});
  const auto back = decode<InstallProgram>(with, 0);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->stages[0], asks);
  for (std::size_t size = 0; size < with.size(); ++size) EXPECT_FALSE(decode<InstallProgram>(std::span(with).first(size), 0));
  const auto refused = [&](std::size_t which, auto change) {
    ProgramStage wrong = asks;
    change(*wrong.gates[2 + which].ask);
    std::vector<std::byte> meta;
    return !encode(InstallProgram{.epoch = 1, .stages = {wrong}}, meta);
  };
  EXPECT_FALSE(refused(0, [](StageAsk&) {}));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches.clear(); }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches.resize(limits::kNodeNextPerCallerMax + 1, ask.branches[0]); }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches[0].sends = {2}; }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches[0].sends.clear(); }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches[0].answers.clear(); }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches[0].answers[0].shape = {1, kUnknownDim}; }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches[0].answers[0].shape = {std::int64_t{1} << 40}; }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.branches[0].stage = limits::kPlanStagesMax; }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.present.shape = {3}; }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.endings = 1; }));
  EXPECT_TRUE(refused(0, [](StageAsk& ask) { ask.what = StageAsk::What::kFetch; }));
  EXPECT_TRUE(refused(1, [](StageAsk& ask) { ask.branches.push_back(ask.branches[0]); }));
  EXPECT_TRUE(refused(1, [](StageAsk& ask) { ask.endings = 65; }));
}

TEST(StreamSinks, TravelOnlyWhereThereAreAnyAndHaveLimits) {
  const auto round_trip = [](const auto& message, std::uint64_t payload_bytes) {
    std::vector<std::byte> meta;
    if (!encode(message, meta)) return false;
    const auto read = decode<std::decay_t<decltype(message)>>(meta, payload_bytes);
    return read && *read == message;
  };
  StartStream start = Samples(1).make<StartStream>();
  start.tensors.clear();
  start.moment_age_ms = 0;
  start.sinks.push_back({.name = "alarm", .classes = {"person", "3"}, .score = 0.5, .changes = true});
  EXPECT_FALSE(round_trip(start, 0)) << "without a signature";
  start.format_bytes = 100;
  EXPECT_TRUE(round_trip(start, 100));
  EXPECT_FALSE(round_trip(start, 99));
  start.sinks[0].score = 1.5;
  EXPECT_FALSE(round_trip(start, 100));
  start.sinks.assign(limits::kAnswerSinksMax + 1, {.name = "alarm"});
  EXPECT_FALSE(round_trip(start, 100));
  start.sinks.assign(1, {.name = "../alarm"});
  EXPECT_FALSE(round_trip(start, 100));

  ReadStreams read;
  read.wants_sinks = true;
  EXPECT_TRUE(round_trip(read, 0));
  StreamNews news;
  news.sinks.push_back(
      {.name = "alarm", .kind = "mqtt", .delivered = 3, .queued = 2, .lost = 1, .error = "e", .last_error = "f"});
  EXPECT_TRUE(round_trip(news, 0));
}

template <class Message>
Message stream_seed(const std::string& source, const std::string& suffix) {
  std::ifstream file(source + "/fuzz/seeds/frame/" + std::string(to_string(Message::kType)) + suffix, std::ios::binary);
  const std::string text{std::istreambuf_iterator<char>(file), {}};
  const auto bytes = std::as_bytes(std::span(text)).subspan(1);  // the fuzz target's own byte
  const FrameHeader header = decode_frame_header(bytes.template first<kFrameHeaderBytes>()).value();
  return decode<Message>(bytes.subspan(kFrameHeaderBytes, header.meta_bytes), header.payload_bytes).value();
}

// These seeds were written from docs/internals/protocol.md, not by the encoder.
TEST(StreamSinks, AreReadAsTheProtocolDescribesThem) {
  const char* source = std::getenv("TIDELINE_SOURCE_DIR");
  if (source == nullptr) GTEST_SKIP() << "TIDELINE_SOURCE_DIR is not set; ctest sets it";
  const StreamSink sink{.name = "alarm", .classes = {"person"}, .score = 0.5, .changes = true};
  EXPECT_EQ(stream_seed<StartStream>(source, "-sinks").sinks, std::vector{sink});
  EXPECT_TRUE(stream_seed<ReadStreams>(source, "-sinks").wants_sinks);
  const StreamNews::Sink status{.name = "alarm", .kind = "mqtt", .delivered = 3, .queued = 2, .lost = 1, .error = "down"};
  EXPECT_EQ(stream_seed<StreamNews>(source, "-sinks").sinks, std::vector{status});
}

TEST(StreamTerms, AreReadAsTheProtocolDescribesThem) {
  const char* source = std::getenv("TIDELINE_SOURCE_DIR");
  if (source == nullptr) GTEST_SKIP() << "TIDELINE_SOURCE_DIR is not set; ctest sets it";
  const FleetClaim claim{.fleet = sha256("fleet"), .term = 7, .holder = 8, .uptime_ms = 9};
  EXPECT_EQ(stream_seed<EndStream>(source, "-terms"), (EndStream{sha256("id"), true, claim}));
  EXPECT_EQ(stream_seed<ReadStreams>(source, "-terms"), (ReadStreams{.streams = {}, .claim = claim, .wants_list = true}));
  const ListedStream listed{sha256("id"), "door", std::chrono::seconds(5), 6, "front", true, false, 2};
  EXPECT_EQ(stream_seed<StreamNews>(source, "-terms"),
            (StreamNews{.streams = {}, .listed = {listed}, .refused = HeldTerm{7, true}}));
}

TEST(StreamTerms, AStartCarriesClaimDescriptionAndFallback) {
  StartStream start = Samples(1).make<StartStream>();
  start.tensors.clear();
  start.claim = FleetClaim{.fleet = sha256("fleet"), .term = 7};
  start.description_bytes = 10;
  start.fallback_parts = {start.parts.front()};
  start.fallback_roots = {3};
  EXPECT_EQ(decode<StartStream>(encoded(start), 10).value(), start);
  EXPECT_FALSE(decode<StartStream>(encoded(start), 9));
  std::vector<std::byte> meta;
  start.fallback_parts.front().way.push_back({"server", "127.0.0.1:1"});
  EXPECT_FALSE(encode(start, meta)) << "the fall-back plan begins elsewhere";
  EXPECT_FALSE(encode(EndStream{.id = {}, .claim = FleetClaim{.fleet = {}, .term = 0}}, meta));
}

TEST(StreamLoad, IsReadBack) {
  StreamNews news{.streams = {{.index = 1}, {.index = 2}}};
  news.streams[1].load = {.format = {.width = 1920, .height = 1080, .is_scaled = true, .jpeg_bytes = 20'000}, .cores = 0.25};
  const auto meta = encoded(news);
  EXPECT_EQ(decode<StreamNews>(meta, 0).value(), news);
  EXPECT_FALSE(decode<StreamNews>(std::span(meta).first(meta.size() - 1), 0));
}

TEST(List, CannotAnnounceMoreThanItsBytes) {
  // 1024 hashes announced, none there: nothing may be reserved for them.
  const std::byte bytes[] = {std::byte{0}, std::byte{4}};
  EXPECT_FALSE(decode<HasSegments>(bytes, 0));
}

// An answer that is wanted nowhere: only a stage that answers may make nothing.
TEST(InstallProgram, OnlyAStageThatAnswersMayMakeNothing) {
  ProgramStage stage{.id = 0, .segment = Sha256{}, .inputs = {"x"}};
  std::vector<std::byte> meta;
  EXPECT_TRUE(encode(InstallProgram{1, {stage}}, meta));
  stage.calls = true;
  stage.next = 1;
  stage.next_node = "edge";
  stage.next_address = "a:1";
  EXPECT_FALSE(encode(InstallProgram{1, {stage}}, meta));
  stage.outputs = {"y"};
  EXPECT_TRUE(encode(InstallProgram{1, {stage}}, meta));
  stage.inputs.clear();
  EXPECT_FALSE(encode(InstallProgram{1, {stage}}, meta));
}

// Frames and HELLO ----------------------------------------------------------------------------------------------------

// System: CRC-32C. Expectation: the vectors of RFC 3720, B.4.
TEST(Crc32c, KnownValues) {
  const std::vector<std::byte> zeros(32, std::byte{0}), ones(32, std::byte{0xff});
  EXPECT_EQ(crc32c(zeros), 0x8a9136aau);
  EXPECT_EQ(crc32c(ones), 0x62a8ab43u);
  const std::string_view digits = "123456789";
  EXPECT_EQ(crc32c(std::as_bytes(std::span(digits))), 0xe3069283u);
}

TEST(Crc32c, EqualsTheDefinitionAndPiecesJoin) {
  const auto bit_by_bit = [](const std::string& text) {
    std::uint32_t crc = ~0U;
    for (const char c : text) {
      crc ^= static_cast<unsigned char>(c);
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0x82f63b78 : 0);
    }
    return ~crc;
  };
  Samples samples(1);
  for (int i = 0; i < 200; ++i) {
    const std::string text = samples.text(300);
    const auto bytes = std::as_bytes(std::span(text));
    const auto cut = static_cast<std::size_t>(samples.number(bytes.size()));
    EXPECT_EQ(crc32c(bytes), bit_by_bit(text));
    EXPECT_EQ(crc32c(bytes), crc32c(bytes.subspan(cut), crc32c(bytes.first(cut))));
  }
}

FrameHeader sample_header() {
  return {.type = FrameType::kRun, .request_id = 0x0102030405060708, .payload_bytes = 602112, .meta_bytes = 77, .meta_crc32c = 1};
}

TEST(FrameHeader, ComesBackAsItWas) {
  const auto back = decode_frame_header(encode_frame_header(sample_header()));
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(*back, sample_header());
}

TEST(FrameHeader, EveryFlippedBitIsNoticed) {
  const auto bytes = encode_frame_header(sample_header());
  for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    auto damaged = bytes;
    damaged[bit / 8] ^= static_cast<std::byte>(1 << (bit % 8));
    const auto back = decode_frame_header(damaged);
    ASSERT_FALSE(back) << "bit " << bit;
    ASSERT_EQ(back.error().code, ErrorCode::kCorrupt);
  }
}

// With a right checksum, as a liar would write it.
TEST(FrameHeader, LimitsAndUnknownTypesAreRefused) {
  const auto refused = [](auto change) {
    FrameHeader header = sample_header();
    change(header);
    return !decode_frame_header(encode_frame_header(header));
  };
  EXPECT_FALSE(refused([](auto& h) { h.payload_bytes = limits::kFramePayloadBytesMax; }));
  EXPECT_TRUE(refused([](auto& h) { h.payload_bytes = limits::kFramePayloadBytesMax + 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.payload_bytes = std::uint64_t{1} << 63; }));
  EXPECT_FALSE(refused([](auto& h) { h.meta_bytes = limits::kFrameMetaBytesMax; }));
  EXPECT_TRUE(refused([](auto& h) { h.meta_bytes = limits::kFrameMetaBytesMax + 1; }));
  EXPECT_TRUE(refused([](auto& h) { h.type = static_cast<FrameType>(0); }));
  EXPECT_TRUE(refused([](auto& h) { h.type = static_cast<FrameType>(9999); }));
}

Hello sample_hello() {
  Hello hello{.version_max = 3,
              .version_min = 2,
              .role = Role::kNode,
              .kind = ConnectionKind::kControl,
              .status = 4,
              .capabilities = 0x8877665544332211,
              .name = "edge-1",
              .message = "no room"};
  for (std::size_t i = 0; i < 16; ++i) hello.session.bytes[i] = static_cast<std::uint8_t>(0xa0 + i);
  return hello;
}

// System: HELLO's frozen layout. Expectation: these bytes, for ever; written from the table of protocol.md, not from the code.
TEST(Hello, GoldenBytes) {
  std::array<unsigned char, kHelloBytes> golden{};
  const auto put = [&golden](std::size_t at, std::initializer_list<int> values) {
    for (const int value : values) golden[at++] = static_cast<unsigned char>(value);
  };
  put(0, {'T', 'I', 'D', 'E', 'L', 'I', 'N', 'E'});
  put(8, {3, 0, 2, 0, 2, 2, 4, 0});
  put(16, {0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88});
  put(24, {0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf});
  put(40, {6, 'e', 'd', 'g', 'e', '-', '1'});
  put(104, {7, 'n', 'o', ' ', 'r', 'o', 'o', 'm'});
  put(252, {0x7a, 0x2c, 0x4b, 0xa7});  // computed by another program
  const auto bytes = encode_hello(sample_hello()).value();
  EXPECT_EQ(std::memcmp(bytes.data(), golden.data(), kHelloBytes), 0);
}

TEST(Hello, ComesBackAsItWas) {
  const auto bytes = encode_hello(sample_hello());
  ASSERT_TRUE(bytes) << bytes.error().message;
  const auto back = decode_hello(*bytes);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(*back, sample_hello());
}

TEST(Hello, EveryFlippedBitIsNoticed) {
  const auto bytes = encode_hello(sample_hello()).value();
  for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    auto damaged = bytes;
    damaged[bit / 8] ^= static_cast<std::byte>(1 << (bit % 8));
    ASSERT_FALSE(decode_hello(damaged)) << "bit " << bit;
  }
}

TEST(Hello, WrongNamesRolesAndRestsAreRefusedThoughTheChecksumIsRight) {
  const auto refused = [](std::size_t at, int value) {
    auto bytes = encode_hello(sample_hello()).value();
    bytes[at] = static_cast<std::byte>(value);
    store_le(bytes.data() + 252, crc32c(std::span(bytes).first(252)));
    return !decode_hello(bytes);
  };
  EXPECT_FALSE(refused(16, 0xff)) << "an unknown capability is ignored";
  EXPECT_TRUE(refused(12, 3)) << "role";
  EXPECT_TRUE(refused(13, 0)) << "kind";
  EXPECT_TRUE(refused(10, 9)) << "versions the wrong way round";
  EXPECT_TRUE(refused(40, 0)) << "no name, but letters";
  EXPECT_TRUE(refused(40, 64)) << "longer than its field";
  EXPECT_TRUE(refused(41, '/')) << "a letter that names do not have";
  EXPECT_TRUE(refused(104, 255)) << "message longer than its field";
  EXPECT_TRUE(refused(105, 7)) << "not printable";
  EXPECT_TRUE(refused(251, 1)) << "rest not zero";
}

TEST(Hello, OnlyARangeWithOurVersionIsAccepted) {
  EXPECT_TRUE(check_version("node 'a'", Hello{}));
  EXPECT_TRUE(check_version("node 'a'", {.version_max = 3, .version_min = 1}));
  const Error older = check_version("node 'a'", {.version_max = 1, .version_min = 1}).error();
  EXPECT_EQ(older.reason, ErrorReason::kOtherVersion);
  EXPECT_EQ(older.message,
            "node 'a' speaks protocol 1, and this release protocol 2; upgrade and restart Tideline on that machine "
            "(docs/operate/upgrade.md)");
  EXPECT_EQ(check_version("node 'a'", {.version_max = 5, .version_min = 3}).error().message,
            "node 'a' speaks protocol 3, and this release protocol 2; upgrade and restart Tideline on all machines "
            "(docs/operate/upgrade.md)");
}

TEST(Session, IdsDiffer) { EXPECT_NE(random_session_id(), random_session_id()); }

TEST(NodeStatus, ImpossibleValuesAreRefused) {
  std::vector<NodeStatus> invalid(7, Samples(13).make<NodeStatus>());
  invalid[0].workers = 0;
  invalid[1].workers = limits::kEngineThreadsMax + 1;
  invalid[2].clock_unix_ms = std::uint64_t{1} << 63U;
  invalid[3].certificate_expiry_unix_s = std::uint64_t{1} << 63U;
  invalid[4].load_ppm = 1'000'001;
  invalid[5].slowdown = 0;
  invalid[6].slowdown = std::nan("");
  for (const NodeStatus& each : invalid) {
    std::vector<std::byte> meta;
    EXPECT_FALSE(encode(each, meta));
  }
}

// This seed is as release 1.3.0 stored it, with three flags that now mean nothing.
TEST(InstallProgram, AStoredSharedCacheIsRead) {
  const char* source = std::getenv("TIDELINE_SOURCE_DIR");
  if (source == nullptr) GTEST_SKIP() << "TIDELINE_SOURCE_DIR is not set; ctest sets it";
  const ProgramStage stage = stream_seed<InstallProgram>(source, "-shared-cache").stages.at(0);
  EXPECT_TRUE(stage.hears_caches);
  EXPECT_EQ(stage.gates.at(1).cache.value().shared, (SharedCache{"lobby", sha256("results"), 7}));
}

TEST(IdleHeartbeat, SlowsDownOnlyWhileNothingButTheStatusIsAskedFor) {
  using namespace std::chrono_literals;
  EXPECT_FALSE(is_use(FrameType::kGetStatus) || is_use(FrameType::kWatchStatus));
  for (const FrameType type : {FrameType::kRun, FrameType::kInstallProgram, FrameType::kReadStreams, FrameType::kForward})
    EXPECT_TRUE(is_use(type));
  EXPECT_EQ(idle_heartbeat_period(-1h), 10s) << "a use since the last heartbeat";
  std::vector<Nanos> beats{0s};
  while (beats.size() < 8) beats.push_back(beats.back() + idle_heartbeat_period(beats.back()));
  EXPECT_THAT(beats, testing::ElementsAre(0s, 10s, 20s, 40s, 80s, 160s, 280s, 400s));
}

}  // namespace
}  // namespace tideline::wire
