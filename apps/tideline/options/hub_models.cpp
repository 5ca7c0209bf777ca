#include "hub_models.h"

#include "model_options.h"
#include "models/hub/resolve.h"

namespace tideline::app {

Status fetch_model(const Context& context, std::string& model) {
  return hub::resolve_in_place(model, caller_of(context).control);
}

}  // namespace tideline::app
