#include "hub_models.h"

#include <fmt/format.h>

#include "model_options.h"
#include "models/hub/resolve.h"

namespace tideline::app {

Control DownloadBar::control() {
  Control control = bar_.control();
  if (shows_progress(context_)) return control;
  control.on_progress = [this](const Step& step) {
    if (step.done == 0) print_note(context_, fmt::format("{} ({} {})", step.what, step.total, step.note));
  };
  return control;
}

Status fetch_model(const Context& context, std::string& model) {
  return hub::resolve_in_place(model, DownloadBar(context).control());
}

}  // namespace tideline::app
