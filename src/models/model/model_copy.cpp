#include "models/model/model_copy.h"

#include "models/model/model_impl.h"

namespace tideline {

Result<Model> copy_model(const Model& model) {
  const Model::Impl& from = model.impl();
  auto copy = std::make_unique<Model::Impl>();
  copy->name = from.name;
  std::call_once(copy->hashed, [&] { copy->sha256 = model.sha256(); });
  copy->proto = from.proto;
  copy->default_inputs = from.default_inputs;
  // The weights refer to their own proto, and the graph has the measured shapes.
  TIDELINE_TRY(copy->built, build_graph(copy->proto));
  copy->built.graph = from.built.graph;
  copy->label = from.label;
  copy->classes = from.classes;
  copy->declared_inputs = from.declared_inputs;
  copy->folded = from.folded;
  copy->stored = from.stored;
  copy->is_private = from.is_private;
  copy->hub_origin = from.hub_origin;
  return Model::Impl::into_model(std::move(copy));
}

}  // namespace tideline
