// Goal: every message of training is read as it was written, and nothing else is accepted. Method: messages with every field set,
// each byte of their metas cut off or changed, and the slips of a liar.
#include "train/protocol/server_messages.h"
#include "train/protocol/stage_messages.h"

#include <gtest/gtest.h>

#include "core/base/limits.h"

namespace tideline::train {
namespace {

TrainSetup setup() {
  return {.worker = 2, .workers = 5, .job = {std::byte{'{'}, std::byte{'}'}}, .model_bytes = 70, .state_bytes = 6};
}
TrainWork work() {
  return {.round = 9, .rounds = 11, .attempt = 1, .commit = true, .members = {{0, "127.0.0.1:4000"}, {3, "[::1]:5"}}};
}
TrainUpdate update() {
  return {.round = 9,
          .attempt = 1,
          .samples = 10,
          .correct = 4,
          .loss = 0.5,
          .compute_ns = 7,
          .peer_sent_bytes = 8,
          .peer_received_bytes = 9,
          .replica_crc32c = 10};
}

TrainStage stage() {
  return {.round = 9,
          .rounds = 11,
          .attempt = 1,
          .samples = 600,
          .members = {{0, "127.0.0.1:4000"}, {3, "[::1]:5"}, {2, "host:6"}, {1, "h:7"}},
          .cuts = {2, 7},
          .replicas = {1, 2, 1}};
}
TrainStaged staged() {
  return {.round = 9,
          .attempt = 1,
          .samples = 10,
          .correct = 4,
          .loss = 0.5,
          .busy_ns = 7,
          .span_ns = 8,
          .peer_sent_bytes = 9,
          .peer_received_bytes = 10};
}
TrainServe serve() { return {.member = 6, .workers = 5, .rounds = 11, .ranges = 2, .job = {std::byte{'{'}, std::byte{'}'}}}; }
TrainApply apply() {
  return {.range = 3,
          .version = 7,
          .round = 9,
          .shares = {{.worker = 1, .round = 9, .weight = 32, .part = 0.5}, {.worker = 4, .round = 8}},
          .servers = {{6, "h:3"}}};
}

template <class Message>
void check(const Message& message, std::uint64_t payload) {
  std::vector<std::byte> meta;
  ASSERT_TRUE(encode_train(message, meta));
  const auto back = decode_train<Message>(meta, payload);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(*back, message);
  for (std::size_t size = 0; size < meta.size(); ++size)
    EXPECT_FALSE(decode_train<Message>(std::span(meta).first(size), payload)) << size;
  meta.push_back(std::byte{0});
  EXPECT_EQ(decode_train<Message>(meta, payload).error().code, ErrorCode::kCorrupt);
}

TEST(TrainMessages, WhatIsWrittenIsRead) {
  check(setup(), 76);
  check(TrainReady{1, 2, 3}, 0);
  check(work(), 40);
  check(update(), 123);
  check(TrainFetch{TrainFetch::What::kState, true}, 0);
  check(TrainState{TrainFetch::What::kModel}, 44);
  check(TrainPiece{1, 2, 3}, 401);
  check(TrainState{TrainFetch::What::kClasses}, 13);
  check(TrainState{TrainFetch::What::kSummary}, 44);
  check(TrainWork{.round = 9, .rounds = 11, .members = {}, .servers = {{5, "h:1"}, {4, "h:2"}, {5, "h:1"}}}, 0);
  check(serve(), 24);
  check(
      TrainServed{
          .version = 3, .copies = 1, .lost = 5, .age = 2, .held = {{1, 9, 0.5}, {4, 8, 2}}, .sent_bytes = 6, .received_bytes = 7},
      0);
  check(TrainPull{3, TrainFetch::What::kState}, 0);
  check(TrainRange{3, 8}, 40);
  check(TrainPush{3, 9}, 41);
  check(apply(), 0);
  check(TrainCopy{.range = 3, .version = 8, .is_step = true, .servers = {{6, "h:3"}}}, 99);
  check(stage(), 123);
  check(staged(), 123);
  check(TrainMeasure{.rows = 8, .members = {{0, "127.0.0.1:4000"}, {3, "[::1]:5"}}}, 0);
  check(TrainMeasured{.blocks = {{1, 2}, {3, 4}}, .link_bytes_per_s = 5}, 0);
}

TEST(TrainMessages, NamesOfClassesTravelAsTheyAre) {
  const std::vector<std::string> names{"red", "\xe7\x8c\xab", "a b", std::string(255, 'x')};
  const std::vector<std::byte> bytes = write_names(names);
  EXPECT_EQ(*read_names(bytes), names);
  EXPECT_EQ(*read_names({}), std::vector<std::string>());
  EXPECT_FALSE(read_names(std::span(bytes).first(bytes.size() - 1)));
  for (const std::string& bad : {std::string(), std::string("a/b"), std::string("\xff"), std::string(256, 'x')})
    EXPECT_FALSE(read_names(write_names(std::vector<std::string>{"a", bad}))) << bad;
}

template <class Message>
bool is_refused(const Message& message, std::uint64_t payload) {
  std::vector<std::byte> meta;
  return !encode_train(message, meta) || !fits_train_payload(message, payload);
}

TEST(TrainMessages, LiarsAreRefused) {
  const auto with = [](auto message, auto change) {
    change(message);
    return message;
  };
  EXPECT_TRUE(is_refused(with(setup(), [](auto& m) { m.worker = 5; }), 76));
  EXPECT_TRUE(is_refused(with(setup(), [](auto& m) { m.model_bytes = limits::kTrainModelBytesMax + 1; }), 76));
  EXPECT_TRUE(is_refused(with(setup(), [](auto& m) { m.job.resize(limits::kTrainJobBytesMax + 1); }), 76));
  EXPECT_TRUE(is_refused(setup(), 75));
  EXPECT_TRUE(is_refused(with(work(), [](auto& m) { std::swap(m.members[0], m.members[1]); }), 0));
  EXPECT_TRUE(is_refused(with(work(), [](auto& m) { m.members[1].worker = 0; }), 0));
  EXPECT_TRUE(is_refused(work(), 41));
  EXPECT_TRUE(is_refused(work(), limits::kTrainModelBytesMax + 4));
  EXPECT_TRUE(is_refused(with(update(), [](auto& m) { m.correct = 11; }), 0));
  EXPECT_TRUE(is_refused(update(), limits::kTrainUpdateBytesMax + 1));
  EXPECT_TRUE(is_refused(TrainPiece{1, 2, 3}, limits::kTrainUpdateBytesMax + 1));
  EXPECT_TRUE(is_refused(with(stage(), [](auto& m) { m.members[2].worker = 0; }), 0));
  EXPECT_TRUE(is_refused(with(stage(), [](auto& m) { m.members.pop_back(); }), 0));
  EXPECT_TRUE(is_refused(with(stage(), [](auto& m) { m.members.clear(), m.cuts.clear(); }), 0));
  EXPECT_TRUE(is_refused(with(stage(), [](auto& m) { m.cuts[0] = 7; }), 0));
  EXPECT_TRUE(is_refused(with(stage(), [](auto& m) { m.cuts[0] = 0; }), 0));
  EXPECT_TRUE(is_refused(with(stage(), [](auto& m) { m.cuts[1] = 1024; }), 0));
  EXPECT_TRUE(is_refused(stage(), limits::kTrainStateBytesMax + 1));
  EXPECT_TRUE(is_refused(with(staged(), [](auto& m) { m.correct = 11; }), 0));
  EXPECT_TRUE(is_refused(staged(), limits::kTrainStateBytesMax + 1));
  EXPECT_TRUE(is_refused(TrainMeasure{.rows = 0, .members = {}}, 0));
  EXPECT_TRUE(is_refused(TrainMeasure{.rows = 8, .members = {{0, "127.0.0.1:4000"}}}, 0));
  EXPECT_TRUE(is_refused(TrainMeasured{}, 4));
  EXPECT_TRUE(is_refused(TrainFetch{TrainFetch::What::kClasses, false}, 0));
  EXPECT_TRUE(is_refused(TrainState{static_cast<TrainFetch::What>(5)}, 0));
  EXPECT_TRUE(is_refused(TrainState{TrainFetch::What::kClasses}, std::uint64_t{1} << 30));
  EXPECT_TRUE(is_refused(with(work(), [](auto& m) { m.servers = m.members; }), 0));
  EXPECT_TRUE(is_refused(with(serve(), [](auto& m) { m.member = 4; }), 0));  // a worker
  EXPECT_TRUE(is_refused(with(serve(), [](auto& m) { m.ranges = 0; }), 0));
  EXPECT_TRUE(is_refused(with(serve(), [](auto& m) { m.ranges = limits::kTrainServersMax + 1; }), 0));
  EXPECT_TRUE(is_refused(with(apply(), [](auto& m) { std::swap(m.shares[0], m.shares[1]); }), 0));
  EXPECT_TRUE(is_refused(with(apply(), [](auto& m) { m.range = limits::kTrainServersMax; }), 0));
  EXPECT_TRUE(is_refused(apply(), 4));
  EXPECT_TRUE(is_refused(TrainPull{0, static_cast<TrainFetch::What>(3)}, 0));
}

}  // namespace
}  // namespace tideline::train
