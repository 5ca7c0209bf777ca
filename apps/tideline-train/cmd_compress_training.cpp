// tideline-train compress: `tideline compress` for the methods that train.
#include <memory>

#include "../tideline/cli/signals.h"
#include "../tideline/compress/compress_command.h"
#include "train/tune/tuner.h"
#include "train_commands.h"

namespace tideline::app {

void add_compress_training_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("compress", "Compress a model with retraining; started by `tideline compress`");
  const auto arguments = std::make_shared<CompressArguments>();
  add_compress_options(command, *arguments, context);
  on_run(command, context, [&context, arguments] {
    watch_signals(context.interrupted);
    return run_compress(context, *arguments, train::make_trainer().get());
  });
}

}  // namespace tideline::app
