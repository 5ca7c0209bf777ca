#include "models/load/local_blocks.h"

#include "models/engine/load_streamed.h"
#include "models/load/inputs.h"
#include "models/model/streamed.h"

namespace tideline {

Result<std::unique_ptr<Session>> load_here(const LoadedModel& loaded, std::uint32_t first_block, std::uint32_t last_block) {
  TIDELINE_TRY(const StreamedSegment segment, stream_segment(loaded.model, loaded.chain, first_block, last_block));
  if (segment.inputs.size() != loaded.chain.cuts[first_block].tensors.size())
    return Error{ErrorCode::kUnsupported, "the model has an input that its first blocks do not read"};
  return load_streamed(*loaded.engine, segment.bytes, {});
}

Result<std::vector<Tensor>> run_here(Session& session, const std::vector<Tensor>& inputs, SteadyTime deadline,
                                     const CancelToken& cancel) {
  std::vector<RunOutput> outputs(session.outputs().size());
  TIDELINE_CHECK_OK(session.run(views_of(inputs), outputs, {.deadline = deadline, .cancel = &cancel}));
  std::vector<Tensor> tensors;
  for (const RunOutput& output : outputs) tensors.push_back({output.spec, Buffer::copy_of(output.bytes)});
  return tensors;
}

}  // namespace tideline
