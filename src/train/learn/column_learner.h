// The learner of a worker of `column-parallel`, whose data may be only some columns of the model's input.
#pragma once

#include "train/learn/net_learner.h"

namespace tideline::train {

// `file`: the model's bytes. kUnsupported, naming the operator, unless the input goes only to a Gemm or MatMul with weights,
// perhaps after a change of shape.
Result<std::unique_ptr<Learner>> make_column_learner(const Job& job, const std::string& file, std::unique_ptr<NetModel> model,
                                                     const std::shared_ptr<const DataSet>& data);

}  // namespace tideline::train
