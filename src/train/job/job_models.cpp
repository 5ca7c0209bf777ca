#include "train/job/job_models.h"

#include "models/hub/resolve.h"

namespace tideline::train {

Status resolve_models(Job& job, const Control& control) {
  TIDELINE_CHECK_OK(hub::resolve_in_place(job.model, control));
  return job.teacher ? hub::resolve_in_place(job.teacher->model, control) : Status();
}

}  // namespace tideline::train
