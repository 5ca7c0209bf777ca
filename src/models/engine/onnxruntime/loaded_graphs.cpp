#include "models/engine/onnxruntime/loaded_graphs.h"

#include <algorithm>
#include <utility>

#include "models/model/stored_tensors.h"

namespace tideline::ort {

struct LoadedGraphs::Graph {
  // The weights are read only when all else is equal.
  bool equals(const Graph& other) const {
    const auto is_same = [](const ByteSource& a, const ByteSource& b) {
      const Result<Sha256> own = a.hash(), others = b.hash();
      return own && others && *own == *others;
    };
    return threads == other.threads && structure == other.structure && std::ranges::equal(weights, other.weights, is_same);
  }

  int threads = 0;
  Sha256 structure;
  std::vector<ByteSource> weights;
  Mutex mutex;  // held while loading
  std::unique_ptr<Session> session TIDELINE_GUARDED_BY(mutex);
};

Result<std::shared_ptr<Session>> LoadedGraphs::open(const ByteSource& onnx, int threads, const Load& load) {
  TIDELINE_TRY(onnx::ModelProto model, parse_without_weights(onnx));
  auto graph = std::make_shared<Graph>();
  graph->threads = threads;
  // The name has the numbers of the blocks, and the offsets and the padding depend on the steps in front.
  model.mutable_graph()->clear_name();
  for (onnx::TensorProto* const tensor : storable_tensors(*model.mutable_graph()))
    if (stored_offset(*tensor)) {
      graph->weights.push_back(stored_data(*tensor, onnx));
      tensor->clear_external_data();
      tensor->clear_doc_string();
    }
  graph->structure = sha256(model.SerializeAsString());

  MutexLock lock(mutex_);
  std::erase_if(graphs_, [](const std::weak_ptr<Graph>& known) { return known.expired(); });
  const std::vector<std::weak_ptr<Graph>> earlier = graphs_;
  graphs_.push_back(graph);
  lock.unlock();
  for (const std::weak_ptr<Graph>& each : earlier)
    if (std::shared_ptr<Graph> known = each.lock(); known && known->equals(*graph)) {
      graph = std::move(known);
      break;
    }

  const MutexLock loading(graph->mutex);
  if (!graph->session) {
    TIDELINE_TRY(graph->session, load());
  }
  return std::shared_ptr<Session>(graph, graph->session.get());
}

}  // namespace tideline::ort
