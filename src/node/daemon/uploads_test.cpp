// Goal: weights cross a link once, whichever files hold them, and only for the identity that has supplied them.
// Method: uploads to the last of three nodes, with the bytes counted that the second forwards; and a store alone.
#include <fstream>
#include <future>
#include <numeric>
#include <random>

#include <gmock/gmock.h>

#include "core/platform/files.h"
#include "models/model/data_files.h"
#include "models/model/streamed.h"
#include "models/model/test_models.h"
#include "net/client/divided_file.h"
#include "net/transport/wrapped_fixture.h"
#include "node/daemon/nodes_fixture.h"
#include "node/daemon/segment_store.h"

namespace tideline {
namespace {

using testing::ElementsAre;

std::string random_bytes(std::size_t size, unsigned seed) {
  std::mt19937 random(seed);
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random() % 64);  // no float is NaN
  return bytes;
}

class CountedConnection final : public WrappedConnection {
 public:
  CountedConnection(std::unique_ptr<Connection> inner, std::atomic<Bytes>& sent)
      : WrappedConnection(std::move(inner)), sent_(sent) {}
  Status send(ConstPieces pieces, SteadyTime deadline) override {
    // Not heartbeats, whose number depends on the host's speed.
    for (const auto& piece : pieces) sent_ += piece.size() > wire::frame_head_bytes(8) ? piece.size() : 0;
    return WrappedConnection::send(pieces, deadline);
  }

 private:
  std::atomic<Bytes>& sent_;
};

class SharedWeights : public NodesTest {
 protected:
  static constexpr int kLayers = 8;
  ~SharedWeights() override { nodes_.clear(); }
  Transport& transport_of(std::size_t i) override { return i == 1 ? counted_ : *transport_; }

  void make_model(std::int64_t width) {
    proto_ = test::empty_model();
    test::add_input(proto_, "t0", {1, width});
    for (int i = 0; i < kLayers; ++i) {
      const std::string weight = "w" + std::to_string(i);
      onnx::TensorProto& tensor = *test::add_weight(proto_, weight, {1, width});
      tensor.clear_float_data();
      tensor.set_raw_data(random_bytes(static_cast<std::size_t>(width) * sizeof(float), static_cast<unsigned>(i)));
      weight_bytes_ += tensor.raw_data().size();
      test::add_node(proto_, "Add", {"t" + std::to_string(i), weight}, {"t" + std::to_string(i + 1)});
    }
    test::add_output(proto_, "t" + std::to_string(kLayers), {1, width});
    Model model = test::parse(proto_).value();
    test::set_all_shapes(model, [&](const std::string&) { return test::Dims{1, width}; });
    chain_ = make_chain(model.graph(), model.sha256(), {}).value();
    model_ = std::make_unique<Model>(std::move(model));
  }
  std::string package(std::uint32_t first, std::uint32_t last = kLayers - 1) const {
    return extract_segment(*model_, chain_, first, last).value().bytes;
  }
  // With a session of its own. Also checks what the node has stored.
  void push(const std::string& file, const std::vector<ByteRange>& tensors = {}) {
    const Status pushed = ClusterClient(*transport_, cluster_).push(2, sha256(file), file, {}, {}, false, tensors);
    ASSERT_TRUE(pushed) << pushed.error().message;
    EXPECT_TRUE(read_file(stored(file), file.size()).value() == file);
  }
  std::string stored(const std::string& file) const { return folder_ + "/server/" + sha256(file).hex() + ".segment"; }
  void restart_server() {
    nodes_[2].reset();
    start(2);
  }
  void expect_weights_sent_once() const {
    EXPECT_GE(sent_, weight_bytes_);
    EXPECT_LE(sent_, weight_bytes_ * 11 / 10);
  }

  onnx::ModelProto proto_;
  Bytes weight_bytes_ = 0;
  std::atomic<Bytes> sent_{0};
  // The round trip makes uploads use several lanes.
  std::unique_ptr<Transport> distant_ = make_shaped_transport(*transport_, {.round_trip = std::chrono::milliseconds(8)});
  WrappedTransport counted_{*distant_, [this](std::unique_ptr<Connection> inner) {
                              return std::make_unique<CountedConnection>(std::move(inner), sent_);
                            }};
};

TEST_F(SharedWeights, AModelAndItsCutsShareThemAcrossARestart) {
  make_model(50'000);
  push(proto_.SerializeAsString());
  push(package(0));
  restart_server();
  push(package(3));
  push(package(1, 5));
  expect_weights_sent_once();
}

TEST_F(SharedWeights, ExternalDataSharesThemWithAlignedPackages) {
  make_model(kMappedBytesMin / kLayers / sizeof(float) + 1);
  std::string data;
  for (onnx::TensorProto& tensor : *proto_.mutable_graph()->mutable_initializer()) {
    for (const auto& [key, value] : {std::pair{"location", std::string("m.data")}, {"offset", std::to_string(data.size())}}) {
      onnx::StringStringEntryProto& entry = *tensor.add_external_data();
      entry.set_key(key);
      entry.set_value(value);
    }
    data += tensor.raw_data();
    tensor.clear_raw_data();
    tensor.set_data_location(onnx::TensorProto::EXTERNAL);
  }
  ASSERT_TRUE(write_file_atomic(folder_ + "/m.onnx", proto_.SerializeAsString()));
  ASSERT_TRUE(write_file_atomic(folder_ + "/m.data", data));
  push(data, data_files(folder_ + "/m.onnx").value().at(0).tensors);
  push(package(0));
  expect_weights_sent_once();
}

TEST_F(SharedWeights, AnInterruptedUploadServesAnotherFileAfterARestart) {
  make_model(100'000);
  const std::string first = package(0);
  {
    RawCaller caller(*transport_, nodes_[2]->address(), wire::ConnectionKind::kData, wire::random_session_id());
    const DividedFile divided = DividedFile::divide(first, {}).value();
    const wire::OfferPieces offer{sha256(first), first.size(), 0, divided.describe(0, wire::kOfferedPiecesMax).value()};
    ASSERT_TRUE(caller.ask<wire::PiecesHeld>(1, offer));
    const auto part = std::as_bytes(std::span(first)).first(1'000'000);
    ASSERT_TRUE(caller.ask<wire::SegmentProgress>(2, wire::PutSegment{offer.hash, first.size(), 0}, {&part, 1}));
    sent_ += part.size();
  }
  restart_server();
  push(proto_.SerializeAsString());
  push(first);
  expect_weights_sent_once();
}

TEST_F(SharedWeights, ConcurrentUploadsTakeTurns) {
  make_model(100'000);
  const std::string file = proto_.SerializeAsString(), whole = package(0);
  auto other = std::async(std::launch::async, [&] { push(file); });
  push(whole);
  other.get();
  // A host that stalls for seconds makes them overlap for a piece or two.
  EXPECT_LE(sent_, weight_bytes_ * 3 / 2);
}

TEST_F(SharedWeights, DamagedWeightsAreSentAgain) {
  make_model(50'000);
  const std::string first = package(0);
  push(first);
  std::fstream(stored(first), std::ios::in | std::ios::out).seekp(static_cast<std::streamoff>(first.size() / 2)).put('\x7f');
  push(proto_.SerializeAsString());
}

class OfferedPieces : public testing::Test {
 protected:
  using Parts = std::vector<std::string>;
  ~OfferedPieces() override { std::filesystem::remove_all(folder_); }
  static std::string joined(const Parts& parts) { return std::accumulate(parts.begin(), parts.end(), std::string()); }
  static wire::SessionId session_of(const std::string& owner) { return {{static_cast<std::uint8_t>(owner.size())}}; }
  static wire::OfferPieces offer_of(const Parts& parts) {
    wire::OfferPieces offer{sha256(joined(parts)), joined(parts).size(), 0, {}};
    for (const std::string& part : parts) offer.pieces.push_back({static_cast<std::uint32_t>(part.size()), sha256(part)});
    return offer;
  }
  wire::PiecesHeld offer(const std::string& owner, const Parts& parts) {
    return store_->offer(session_of(owner), offer_of(parts), owner).value();
  }
  Result<SegmentStore::Upload> put(const std::string& owner, const Parts& parts, std::size_t offset, const std::string& bytes) {
    const wire::OfferPieces file = offer_of(parts);
    return store_->put(session_of(owner), file.hash, file.total_bytes, offset, std::as_bytes(std::span(bytes)), owner);
  }
  void reopen() {
    store_.reset();
    store_ = SegmentStore::open(folder_, 1'000'000).value();
  }

  std::string folder_ = fresh_folder();
  std::unique_ptr<SegmentStore> store_ = SegmentStore::open(folder_, 1'000'000).value();
};

TEST_F(OfferedPieces, OnlyTheirSupplierFindsThem) {
  offer("alice", {"head", "weights"});
  ASSERT_TRUE(put("alice", {"head", "weights"}, 0, "headweights").value().complete);
  reopen();
  const Parts other = {"other", "weights", "tail"};
  for (const char* stranger : {"bob", ""}) EXPECT_THAT(offer(stranger, other).held, ElementsAre(0, 0, 0));
  EXPECT_THAT(offer("alice", other).held, ElementsAre(0, 1, 0));
  EXPECT_EQ(put("bob", other, 0, "other").value().have_bytes, 5U);
  EXPECT_EQ(put("alice", other, 0, "other").value().have_bytes, 12U);
  EXPECT_TRUE(put("alice", other, 12, "tail").value().complete);
}

// After a restart nobody is known to own an unfinished upload, and anybody may finish it.
TEST_F(OfferedPieces, AnAdoptedUploadConfirmsNoGuess) {
  const Parts file = {"secret1", "tail"};
  ASSERT_TRUE(put("alice", file, 0, "secret"));
  reopen();
  EXPECT_EQ(offer("bob", file).have_bytes, 6U);
  EXPECT_EQ(put("bob", file, 6, "1").value().have_bytes, 7U);
  EXPECT_THAT(offer("bob", {"other", "secret1"}).held, ElementsAre(0, 0));
}

TEST_F(OfferedPieces, AChunkDoesNotWaitForASegmentThatAnotherCallerHasCompleted) {
  const Parts file = {"weights", "tail"};
  offer("alice", file);
  ASSERT_TRUE(put("bob", file, 0, "weightstail").value().complete);
  int polls = 0;
  store_->await_offset(session_of("alice"), offer_of(file).hash, 7, [&] { return ++polls > 2; });
  EXPECT_EQ(polls, 1);
}

TEST_F(OfferedPieces, APieceWithAnotherHashEndsTheUpload) {
  const Parts file = {"weights", "tail"};
  offer("alice", file);
  EXPECT_EQ(put("alice", file, 0, "WEIGHTS").error().code, ErrorCode::kCorrupt);
  EXPECT_EQ(store_->resume_at(session_of("alice"), offer_of(file).hash, "alice"), 0U);
  EXPECT_THAT(offer("alice", {"other", "weights"}).held, ElementsAre(0, 0));
}

TEST_F(OfferedPieces, ListsStaySmallAndGoWithTheirFiles) {
  const Parts tiny(wire::kOfferedPiecesMax, "x");
  offer("", tiny);
  ASSERT_TRUE(put("", tiny, 0, joined(tiny)).value().complete);
  const std::string name = offer_of(tiny).hash.hex() + ".segment", list = folder_ + "/pieces/" + name + ".list";
  EXPECT_LT(std::filesystem::file_size(list), 3200U);
  std::filesystem::remove(folder_ + "/" + name);
  EXPECT_THAT(offer("", {"other", "x"}).held, ElementsAre(0, 0));
  EXPECT_FALSE(std::filesystem::exists(list));
}

}  // namespace
}  // namespace tideline
