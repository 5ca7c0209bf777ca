#include "train/run/stage_answers.h"

#include <algorithm>

#include "train/run/stage_links.h"

namespace tideline::train {
namespace {

constexpr std::size_t kProbeBytesMax = 256 * 1024;

// There and back: first nothing, which opens the connections, then the probe twice, because the first one finds them slow.
Result<std::uint64_t> measure_link(PeerNetwork& peers, std::size_t bytes) {
  const std::vector<std::byte> probe(bytes);
  const std::size_t other = 1 - peers.rank();
  std::chrono::nanoseconds took{0};
  for (std::uint32_t turn = 0; turn < 3; ++turn) {
    const std::span<const std::byte> sent = turn == 0 ? std::span<const std::byte>() : probe;
    const auto start = std::chrono::steady_clock::now();
    if (peers.rank() == 0) TIDELINE_CHECK_OK(peers.send_bytes(other, turn, sent));
    // Both were asked at once: one that does not call will not. Afterwards each sees when the other goes.
    TIDELINE_TRY(const PeerNetwork::Piece piece, turn == 0 ? peers.next(other, limits::kConnectTimeout) : peers.next(other));
    if (piece.bytes.size() != sent.size()) return peers.accuse(other, "a probe of the wrong length");
    if (peers.rank() == 1) TIDELINE_CHECK_OK(peers.send_bytes(other, turn, sent));
    took = std::chrono::steady_clock::now() - start;
  }
  return static_cast<std::uint64_t>(2e9 * static_cast<double>(bytes) /
                                    static_cast<double>(std::max<std::int64_t>(1, took.count())));
}

}  // namespace

Result<std::size_t> stage_piece_bytes(const Job& job, Learner& learner) {
  TIDELINE_TRY(const Blocks* const blocks, learner.blocks());
  const std::size_t numbers = StageRule::piece_numbers(job, *blocks);
  if (numbers > limits::kTrainUpdateBytesMax / sizeof(float) - kEncodedHeadBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 "the data sent between stages would exceed 1 GiB: take a smaller batch, or more micro-batches"};
  return numbers * sizeof(float) + kEncodedHeadBytesMax;
}

Result<StageAnswer> answer_stage(const Job& job, StageRule& rule, Learner& learner, PeerNetwork& peers, const TrainStage& order,
                                 std::span<const std::byte> state) {
  TIDELINE_CHECK_OK(peers.begin(order.round, order.attempt, order.members));
  const ReplicatedStages row{order.replicas};
  TIDELINE_TRY(const Codec codec, find_codec(job.strategy.codec));
  // Of each micro-batch that is under way a tensor and its labels, at most.
  const auto parts = job.strategy.numbers.find("micro_batches");
  const std::size_t under_way = parts == job.strategy.numbers.end() ? 1 : static_cast<std::size_t>(parts->second);
  StageAnswer answer{.staged = {.round = order.round, .attempt = order.attempt}, .state = {}};
  {
    StageLinks links(peers, codec, 2 * (under_way + order.members.size()));
    TIDELINE_CHECK_OK(links.connect(row, job.strategy.keeps_labels));
    TIDELINE_TRY(
        const StageDone done,
        rule.compute(learner,
                     {.round = order.round, .rounds = order.rounds, .samples = order.samples, .cuts = order.cuts, .row = row},
                     state, links));
    answer.staged.samples = done.samples;
    answer.staged.correct = done.correct;
    answer.staged.loss = done.loss;
    answer.staged.busy_ns = static_cast<std::uint64_t>(done.busy.count());
    answer.staged.span_ns = static_cast<std::uint64_t>(done.span.count());
  }
  const PeerNetwork::Bytes moved = peers.take_bytes();
  answer.staged.peer_sent_bytes = moved.sent;
  answer.staged.peer_received_bytes = moved.received;
  answer.state = rule.state(learner);
  return answer;
}

Result<TrainMeasured> answer_measure(Learner& learner, PeerNetwork& peers, const TrainMeasure& question) {
  TrainMeasured answer;
  if (!question.members.empty()) {
    TIDELINE_CHECK_OK(peers.begin(0, 0, question.members));
    const auto measured = measure_link(peers, std::min(peers.piece_bytes_max(), kProbeBytesMax));
    // So that the other one does not wait.
    if (!measured) peers.hang_up();
    if (!measured) return measured.error();
    answer.link_bytes_per_s = *measured;
    return answer;
  }
  TIDELINE_TRY(const std::vector<BlockTimes> times, measure_blocks(learner, question.rows));
  for (const BlockTimes& each : times)
    answer.blocks.push_back(
        {static_cast<std::uint64_t>(each.forward.count()), static_cast<std::uint64_t>(each.backward.count())});
  return answer;
}

}  // namespace tideline::train
