#include "models/load/piecewise_session.h"

#include <algorithm>
#include <map>

#include "core/platform/host.h"
#include "models/engine/engine_rules.h"
#include "models/engine/load_streamed.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

constexpr Bytes kReferencePieceBytes = 64 << 20;

class PiecewiseSession final : public Session {
 public:
  PiecewiseSession(Engine& engine, const Model& model, const Chain& chain, bool optimize)
      : engine_(engine), model_(model), chain_(chain), optimize_(optimize) {}
  const std::vector<TensorSpec>& inputs() const override { return chain_.cuts[chain_.input_cut()].tensors; }
  const std::vector<TensorSpec>& outputs() const override { return chain_.cuts[chain_.output_cut()].tensors; }
  Result<std::vector<KernelTime>> kernel_times() override {
    return Error{ErrorCode::kInvalidArgument, "a model that runs in pieces has no kernel profile"};
  }

  Status run(std::span<const TensorView> given, std::span<RunOutput> results, const RunOptions& options) override {
    Values values;
    for (std::size_t i = 0; i < given.size(); ++i) values[inputs()[i].name] = {.spec = *given[i].spec, .bytes = given[i].bytes};
    for (std::uint32_t first = chain_.input_cut(), end = 0; first < chain_.output_cut(); first = end) {
      Bytes bytes = chain_.blocks[first].parameter_bytes;
      for (end = first + 1; end < chain_.output_cut(); ++end) {
        bytes += chain_.blocks[end].parameter_bytes;
        if (bytes > kReferencePieceBytes) break;
      }
      TIDELINE_CHECK_OK(run_blocks(first, end, values, options));
    }
    for (std::size_t i = 0; i < results.size(); ++i) {
      const RunOutput& value = values.at(outputs()[i].name);
      results[i].spec = value.spec;
      copy_to(results[i], value.bytes);
    }
    return {};
  }

 private:
  using Values = std::map<std::string, RunOutput>;

  Status run_blocks(std::uint32_t first, std::uint32_t end, Values& values, const RunOptions& options) const {
    TIDELINE_TRY(const StreamedSegment segment, stream_segment(model_, chain_, first, end - 1));
    TIDELINE_TRY(
        const auto session,
        load_streamed(engine_, segment.bytes, {.optimize = optimize_, .deadline = options.deadline, .cancel = options.cancel}));
    std::vector<TensorView> read;
    for (const TensorSpec& spec : session->inputs()) read.push_back({&values.at(spec.name).spec, values.at(spec.name).bytes});
    std::vector<RunOutput> made(session->outputs().size());
    TIDELINE_CHECK_OK(session->run(read, made, options));
    for (std::size_t i = 0; i < made.size(); ++i) values[session->outputs()[i].name] = std::move(made[i]);
    std::erase_if(values, [&](const auto& entry) {
      return std::ranges::count(chain_.cuts[end].tensors, entry.first, &TensorSpec::name) == 0;
    });
    return {};
  }

  Engine& engine_;
  const Model& model_;
  const Chain& chain_;
  const bool optimize_;
};

}  // namespace

bool is_too_large_to_load(const Model& model) {
  constexpr Bytes kWholeBytesMax = 1'000'000'000;
  return model.graph().parameter_bytes > std::min(kWholeBytesMax, memory_share_bytes() / 3);
}

std::unique_ptr<Session> make_piecewise_session(Engine& engine, const Model& model, const Chain& chain, bool optimize) {
  return std::make_unique<PiecewiseSession>(engine, model, chain, optimize);
}

}  // namespace tideline
