// Everything that a program needs to plan a model and to run it over a cluster. docs/guides/libraries.md has the page;
// examples/embed a whole program.
#pragma once

#include "tideline/ask_plan.h"
#include "tideline/buffer.h"
#include "tideline/cancel.h"
#include "tideline/compare.h"
#include "tideline/control.h"
#include "tideline/deployment.h"
#include "tideline/logging.h"
#include "tideline/model_result.h"
#include "tideline/question.h"
#include "tideline/result.h"
#include "tideline/tensor.h"
#include "tideline/units.h"
