#include "split_support.h"

#include <algorithm>
#include <random>

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <onnx/checker.h>
#include <onnx/onnx_pb.h>

#include "models/engine/probe.h"
#include "models/model/segment.h"

namespace tideline::agree {

namespace {

Tensor copy_of(const Tensor& tensor) { return {tensor.spec, Buffer::copy_of(tensor.data.span())}; }

Tensors only(const Tensors& from, const Cut& cut) {
  Tensors kept;
  for (const TensorSpec& spec : cut.tensors)
    if (const auto it = from.find(spec.name); it != from.end()) kept.emplace(spec.name, copy_of(it->second));
  return kept;
}

// Ends of windows: none has more than a fifth of the work or 128 MB of weights, unless it is one block.
std::vector<std::uint32_t> window_ends(const Chain& chain) {
  constexpr Bytes kWeightsMax = 128'000'000;
  std::uint64_t total = 0;
  for (const Block& block : chain.blocks) total += block.flops;
  std::vector<std::uint32_t> ends;
  std::uint64_t flops = 0;
  Bytes weights = 0;
  for (std::uint32_t i = 0; i < chain.block_count(); ++i) {
    const Block& block = chain.blocks[i];
    const bool is_full = flops + block.flops > total / 5 || weights + block.parameter_bytes > kWeightsMax;
    if (i > 0 && is_full && (ends.empty() || ends.back() != i)) {
      ends.push_back(i);
      flops = weights = 0;
    }
    flops += block.flops;
    weights += block.parameter_bytes;
  }
  ends.push_back(chain.block_count());
  return ends;
}

}  // namespace

Engine& engine() {
  static const auto made = make_engine({.threads = 1});
  EXPECT_TRUE(made);
  return **made;
}

Status run_session(Session& session, const Tensors& in, Tensors& out, std::vector<Buffer> buffers) {
  std::vector<TensorView> views;
  for (const TensorSpec& spec : session.inputs()) {
    const auto it = in.find(spec.name);
    if (it == in.end())
      return Error{ErrorCode::kInternal, fmt::format("the segment reads '{}', which does not cross", spec.name)};
    views.push_back(view(it->second));
  }
  std::vector<RunOutput> outputs(session.outputs().size());
  for (std::size_t i = 0; i < buffers.size(); ++i) outputs[i].buffer = buffers[i].span();
  TIDELINE_CHECK_OK(session.run(views, outputs, {}));
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    Tensor tensor{outputs[i].spec, Buffer::copy_of(outputs[i].bytes)};
    tensor.spec.name = session.outputs()[i].name;
    out.insert_or_assign(tensor.spec.name, std::move(tensor));
  }
  return {};
}

Result<std::unique_ptr<SplitModel>> SplitModel::make(Engine& engine, std::string onnx, const std::string& name,
                                                     const ModelOptions& options, std::vector<Tensor> inputs) {
  TIDELINE_TRY(Model model, Model::parse(onnx, name, "", options));
  std::string().swap(onnx);
  auto split = std::unique_ptr<SplitModel>(new SplitModel(engine, std::move(model)));
  if (inputs.empty()) {
    TIDELINE_TRY(inputs, seeded_inputs(split->model_, 42));
  }
  TIDELINE_CHECK_OK(probe_shapes(engine, split->model_, inputs));
  for (Tensor& input : inputs) {
    const std::string input_name = input.spec.name;
    split->inputs_.emplace(input_name, std::move(input));
  }
  TIDELINE_CHECK_OK(split->recut(1));
  return split;
}

Status SplitModel::recut(std::uint32_t cut_width, std::vector<OutputStep> steps) {
  TIDELINE_TRY(chain_, make_chain(model_.graph(), model_.sha256(),
                                  {.cut_width = cut_width, .input = std::nullopt, .output_steps = std::move(steps)}));
  return {};
}

void SplitModel::set_optimized(bool is_optimized) {
  if (is_optimized_ != is_optimized) whole_.clear();
  is_optimized_ = is_optimized;
}

Result<const Tensors*> SplitModel::whole() {
  if (whole_.empty()) {
    TIDELINE_TRY(const std::string onnx, model_.onnx_bytes());
    TIDELINE_TRY(const auto session, engine_.load_onnx(onnx, {.optimize = is_optimized_}));
    TIDELINE_CHECK_OK(run_session(*session, inputs_, whole_));
  }
  return &whole_;
}

Result<Tensors> SplitModel::whole_into_buffers() {
  TIDELINE_TRY(const std::string onnx, model_.onnx_bytes());
  TIDELINE_TRY(const auto session, engine_.load_onnx(onnx, {.optimize = is_optimized_}));
  std::vector<Buffer> buffers;
  for (const TensorSpec& spec : session->outputs()) {
    const auto bytes = byte_size(spec.dtype, spec.shape);
    buffers.emplace_back(bytes ? *bytes : 0);
    std::fill_n(buffers.back().data(), buffers.back().size(), std::byte{0xa5});
  }
  Tensors made;
  TIDELINE_CHECK_OK(run_session(*session, inputs_, made, std::move(buffers)));
  return made;
}

Result<Tensors> SplitModel::run_segment(const Tensors& in, std::uint32_t first, std::uint32_t last) {
  TIDELINE_TRY(const Segment segment, extract_segment(model_, chain_, first, last));
  TIDELINE_TRY(const auto session, engine_.load(segment.bytes, {.optimize = is_optimized_}));
  Tensors all = only(in, chain_.cuts[first]);
  TIDELINE_CHECK_OK(run_session(*session, all, all));
  Tensors out = only(all, chain_.cuts[last + 1]);
  if (out.size() != chain_.cuts[last + 1].tensors.size())
    return Error{ErrorCode::kInternal, fmt::format("blocks {}..{} do not give every tensor of the cut behind them", first, last)};
  return out;
}

Result<Tensors> SplitModel::run_split(const std::vector<std::uint32_t>& cuts) {
  std::vector<std::uint32_t> ends = cuts;
  ends.push_back(chain_.block_count());
  Tensors now = only(inputs_, chain_.cuts[0]);
  std::uint32_t first = 0;
  for (const std::uint32_t end : ends) {
    TIDELINE_TRY(now, run_segment(now, first, end - 1));
    first = end;
  }
  return now;
}

Result<Difference> SplitModel::difference_at(std::uint32_t cut, const Tensors& expected, const Tensors& found) const {
  Difference difference;
  for (const TensorSpec& spec : chain_.cuts[cut].tensors) {
    const auto a = expected.find(spec.name);
    const auto b = found.find(spec.name);
    if (a == expected.end() || b == found.end()) return Error{ErrorCode::kInternal, fmt::format("'{}' was not made", spec.name)};
    difference.merge(compare(a->second, b->second));
  }
  return difference;
}

Result<Difference> SplitModel::difference(const std::vector<std::uint32_t>& cuts) {
  TIDELINE_TRY(const Tensors* expected, whole());
  TIDELINE_TRY(const Tensors found, run_split(cuts));
  return difference_at(chain_.block_count(), *expected, found);
}

std::vector<std::uint32_t> sample(std::uint32_t first, std::uint32_t end, std::size_t count, std::uint32_t seed) {
  std::vector<std::uint32_t> all;
  for (std::uint32_t i = first; i < end; ++i) all.push_back(i);
  std::mt19937 random(seed);
  // Not std::shuffle, whose order differs between standard libraries.
  for (std::size_t i = all.size(); i > 1; --i) std::swap(all[i - 1], all[random() % i]);
  if (all.size() > count) all.resize(count);
  return all;
}

std::string after(const Chain& chain, std::uint32_t cut) {
  return fmt::format("at cut {}, after {}", cut, chain.blocks[cut - 1].name);
}

std::string checker_complaint(const std::string& onnx) {
  onnx::ModelProto model;
  if (!model.ParseFromString(onnx)) return "it is no protobuf";
  try {
    onnx::checker::check_model(model);
  } catch (const std::exception& error) {
    return error.what();
  }
  return {};
}

void Tally::add(const std::string& where, const Result<Difference>& difference) {
  if (!difference) {
    ADD_FAILURE() << name_ << ": split " << where << ": " << difference.error().message;
    return;
  }
  ++count_;
  identical_ += difference->is_identical ? 1 : 0;
  if (difference->relative > worst_.relative) {
    worst_ = *difference;
    worst_where_ = where;
  }
  EXPECT_TRUE(difference->is_within_tolerance)
      << name_ << ": split " << where << ": " << difference->absolute << " apart, relative " << difference->relative;
}

std::vector<std::uint32_t> Tally::add_each_in_two(SplitModel& split, const std::vector<std::uint32_t>& cuts) {
  std::vector<std::uint32_t> unlike;
  for (const std::uint32_t cut : cuts) {
    EXPECT_EQ(split.chain().cuts[cut].tensors.size(), 1u);
    const auto difference = split.difference({cut});
    add("in two " + after(split.chain(), cut), difference);
    if (difference && !difference->is_identical) unlike.push_back(cut);
  }
  return unlike;
}

void Tally::print() const {
  fmt::print("{}: {} splits, {} identical bit for bit, largest relative difference {:.2g}{}\n", name_, count_, identical_,
             worst_.relative, worst_where_.empty() ? "" : fmt::format(" ({:.2g} absolute) {}", worst_.absolute, worst_where_));
}

void every_cut_in_two(SplitModel& split, const std::string& name, std::size_t in_two_max, std::uint32_t seed) {
  const std::uint32_t blocks = split.chain().block_count();
  Tally tally(name);
  if (blocks - 1 > in_two_max) every_cut_within_its_window(split, tally);
  const std::vector<std::uint32_t> unlike = tally.add_each_in_two(split, sample(1, blocks, in_two_max, seed));
  EXPECT_GE(tally.count(), blocks - 1);
  tally.print();

  split.set_optimized(false);
  Tally exact(name + " without optimiser");
  // Every n-th, so that about five are left.
  std::vector<std::uint32_t> some;
  for (std::size_t i = 0; i < unlike.size(); i += 1 + unlike.size() / 5) some.push_back(unlike[i]);
  exact.add_each_in_two(split, some);
  EXPECT_EQ(exact.identical(), exact.count());
  exact.print();
}

void every_cut_within_its_window(SplitModel& split, Tally& tally) {
  const Chain& chain = split.chain();
  const std::size_t counted = tally.count();
  const std::vector<std::uint32_t> ends = window_ends(chain);
  Tensors now;
  for (const auto& [name, tensor] : split.inputs()) now.emplace(name, copy_of(tensor));
  std::uint32_t first = 0;
  for (const std::uint32_t end : ends) {
    auto made = split.run_segment(now, first, end - 1);
    ASSERT_TRUE(made) << made.error().message;
    for (std::uint32_t cut = first + 1; cut < end; ++cut) {
      const auto head = split.run_segment(now, first, cut - 1);
      ASSERT_TRUE(head) << head.error().message;
      const auto tail = split.run_segment(*head, cut, end - 1);
      ASSERT_TRUE(tail) << tail.error().message;
      tally.add(after(chain, cut), split.difference_at(end, *made, *tail));
    }
    now = std::move(*made);
    first = end;
  }
  const auto whole = split.whole();
  ASSERT_TRUE(whole) << whole.error().message;
  tally.add(fmt::format("at the windows' ends {}", fmt::join(ends, ", ")),
            split.difference_at(chain.block_count(), **whole, now));
  EXPECT_EQ(tally.count() - counted + ends.size() - 1, chain.block_count());  // every cut once
}

}  // namespace tideline::agree
