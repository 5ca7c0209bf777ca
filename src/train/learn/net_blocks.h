// An ONNX model as blocks in a row: the cuts that `tideline inspect` lists, where one tensor crosses.
#pragma once

#include <memory>
#include <vector>

#include "train/learn/net_learner.h"

namespace tideline::train {

// kUnsupported when two blocks share a weight, or there are more than limits::kTrainBlocksMax. Costs a forward run of two
// samples.
Result<std::vector<BlockForm>> block_forms(NetModel& model);

// `rows` of `data` are the samples, in that form; none without data. `model` outlives it.
Result<std::unique_ptr<Blocks>> make_net_blocks(NetModel& model, std::shared_ptr<const DataSet> data,
                                                std::vector<std::uint32_t> rows, SampleForm form);

}  // namespace tideline::train
